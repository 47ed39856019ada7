// A service registry: each instance sees the others, and is listed again after a session expiry.
//
//   c++ -std=c++17 registry.cpp $(pkg-config --cflags --libs zkclient)
//   ./a.out localhost:2181 10.0.0.7:80
#include <iostream>
#include <zkclient.hpp>

const std::string registry = "/examples/registry";

// Both listeners run on the library's callback thread.
void print_status(const zkc::RecipeStatus &status) {
  if (status.state == ZKC_REGISTERED) {
    std::cout << "registered" << std::endl;
  } else if (status.state == ZKC_CONFLICT) {
    std::cout << "waiting for another instance with this address" << std::endl;
  } else if (status.state == ZKC_FAILED) {
    std::cerr << "registry: " << status.message << std::endl;
  }
}

void print_instance(std::int32_t kind, const std::string &path) {
  if (kind == ZKC_EVENT_SESSION || path == registry) return;
  std::cout << path << (kind == ZKC_EVENT_DELETED ? " is down" : " is up") << std::endl;
}

int main(int argc, char **argv) try {
  const std::string address = argc > 2 ? argv[2] : "127.0.0.1:8080";
  zkc::Options options;
  if (argc > 1) options.servers = argv[1];
  options.flags = ZKC_OPEN_RECREATE;
  zkc::Client client(options);
  std::cout << "press Enter to stop" << std::endl;
  {
    const zkc::Registration registration = client.registration(registry + "/" + address);
    registration.on_change(print_status);
    const zkc::Cache instances = client.start_cache(registry, print_instance, print_status);
    std::cin.get();
  }
  std::cout << "done" << std::endl;
} catch (const zkc::Error &error) {
  std::cerr << "registry: " << error.what() << std::endl;
  return 1;
}
