// A lock with its fencing token, released when it goes out of scope.
//
//   c++ -std=c++17 lock.cpp $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181
#include <atomic>
#include <iostream>
#include <zkclient.hpp>

int main(int argc, char **argv) try {
  zkc::Client client(argc > 1 ? argv[1] : "localhost:2181");
  client.create_all("/examples/report");
  std::atomic<bool> must_stop{false};
  if (auto held = client.lock("/examples/lock", std::chrono::seconds(30))) {
    std::cout << "held, token " << held->token() << "\n";
    held->on_change([&](std::int32_t state) {
      if (state != ZKC_HELD) must_stop = true;
    });
    for (int step = 1; step <= 3 && !must_stop; ++step) {
      // The check makes the server reject the write if the lock has been lost.
      client.multi({held->check(), zkc::Op::set("/examples/report", std::to_string(step))});
      std::cout << "step " << step << "\n";
    }
  }
  std::cout << "done" << std::endl;
} catch (const zkc::Error &error) {
  std::cerr << "lock: " << error.what() << std::endl;
  return 1;
}
