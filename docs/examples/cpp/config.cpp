// A configuration in memory: a cache of a subtree, with a callback for every change.
//
//   c++ -std=c++17 config.cpp $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181
#include <iostream>
#include <zkclient.hpp>

int main(int argc, char **argv) try {
  zkc::Client client(argc > 1 ? argv[1] : "localhost:2181");
  for (const char *path : {"/examples-config", "/examples-config/color"}) {
    if (!client.exists(path)) client.create(path);
  }
  client.set("/examples-config/color", "blue");
  auto config = client.cache("/examples-config", [](std::int32_t kind, const std::string &path) {
    if (kind == ZKC_EVENT_CHANGED) std::cout << "changed: " + path + "\n";
    if (kind == ZKC_EVENT_DELETED) std::cout << "gone: " + path + "\n";
  });
  config.wait_ready();
  // Reading the cache sends no request, so a program can do it whenever it needs the value.
  if (auto color = config.get("/examples-config/color")) {
    std::cout << "the color is " << *color << "\n";
  }
  client.close();
  std::cout << "done" << std::endl;
} catch (const zkc::Error &error) {
  std::cerr << "config: " << error.what() << std::endl;
  return 1;
}
