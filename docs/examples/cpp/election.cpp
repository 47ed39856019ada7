// Leader election: candidates lead one at a time, and rejoin after a session expiry.
//
//   c++ -std=c++17 election.cpp $(pkg-config --cflags --libs zkclient)
//   ./a.out localhost:2181 my-name
#include <iostream>
#include <zkclient.hpp>

int main(int argc, char **argv) try {
  zkc::Options options;
  if (argc > 1) options.servers = argv[1];
  options.flags = ZKC_OPEN_RECREATE;
  zkc::Client client(options);
  std::cout << "press Enter to stop" << std::endl;

  zkc::Contender contender = client.contender("/examples/election", argc > 2 ? argv[2] : "one");
  // This listener runs on the library's callback thread.
  contender.on_change([&](const zkc::RecipeStatus &status) {
    if (status.state == ZKC_HELD) {
      std::cout << "leading in term " << status.token << std::endl;
    } else {
      // Stop the leader's work here.
      std::cout << "not leading" << std::endl;
    }
    if (status.state == ZKC_LOST) {
      std::cerr << "rejoining: " << status.message << std::endl;
      if (!contender.rejoin()) std::cerr << "election: " << zkc_last_error() << std::endl;
    }
  });

  std::cin.get();
  contender.release();
  std::cout << "done" << std::endl;
} catch (const zkc::Error &error) {
  std::cerr << "election: " << error.what() << std::endl;
  return 1;
}
