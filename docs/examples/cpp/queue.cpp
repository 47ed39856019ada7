// A queue that workers share: each claims an item, works on it and reports it done. The item of a
// worker that dies goes to another one.
//
//   c++ -std=c++17 queue.cpp $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181
#include <future>
#include <iostream>
#include <zkclient.hpp>

// Works until the queue is empty, and returns the number of its items. Each worker has its own
// session, as it would in a process of its own.
static int work(const std::string &servers, const std::string &name) {
  zkc::Client client(servers);
  int count = 0;
  // zkc::forever would wait for the next item.
  while (auto claim = client.queue_claim("/examples/queue", zkc::no_wait)) {
    std::cout << name + " works on " + claim->data() + "\n";
    // After an exception before this line, the item returns to the queue.
    claim->done();
    count++;
  }
  return count;
}

int main(int argc, char **argv) try {
  const std::string servers = argc > 1 ? argv[1] : "localhost:2181";
  zkc::Client client(servers);
  for (int i = 1; i <= 6; i++) client.queue_put("/examples/queue", "job " + std::to_string(i));
  auto one = std::async(std::launch::async, work, servers, "one");
  auto two = std::async(std::launch::async, work, servers, "two");
  const int count = one.get() + two.get();
  std::cout << count << " jobs\ndone" << std::endl;
} catch (const zkc::Error &error) {
  std::cerr << "queue: " << error.what() << std::endl;
  return 1;
}
