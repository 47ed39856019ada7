// A lock with its fencing token, released when it goes out of scope.
//
//   c++ -std=c++17 lock.cpp $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181
#include <iostream>
#include <zkclient.hpp>

int main(int argc, char **argv) try {
  zkc::Client client(argc > 1 ? argv[1] : "localhost:2181");
  if (auto held = client.lock("/examples/lock", std::chrono::seconds(30))) {
    std::cout << "held, token " << held->token() << "\n";
  }
  std::cout << "done" << std::endl;
} catch (const zkc::Error &error) {
  std::cerr << "lock: " << error.what() << std::endl;
  return 1;
}
