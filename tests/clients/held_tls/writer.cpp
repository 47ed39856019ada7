// writer SERVER PATH: libzkclient, with a SASL login on top of TLS. See main.py.
#include <chrono>
#include <cstdio>
#include <fstream>
#include <thread>
#include <zkclient.hpp>

int main(int, char **argv) {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  zkc::Options options;
  options.servers = argv[1];
  options.tls_ca = "ca.pem";
  options.tls_certificate = "libzkclient.pem";
  options.sasl_user = "bob";
  std::ifstream("bob.pw") >> options.sasl_password;
  options.default_acl = {{ZKC_PERM_ALL, "sasl", "bob"}};
  options.watcher = [](const zkc::Event &event) {
    if (event.state != ZKC_STATE_CONNECTED) std::puts("disconnected");
  };
  zkc::Client client(options);
  const std::string path = client.create(argv[2], "", ZKC_EPHEMERAL);
  while (true) {
    try {
      std::printf("wrote %d\n", client.set(path, std::string(100, 'x')).version);
    } catch (const zkc::Error &error) {
      std::printf("failed %s\n", error.what());
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}
