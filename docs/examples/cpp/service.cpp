// A service that registers itself, discovers its peers and campaigns for leadership from its own
// event loop. It survives failed servers, session expiry and certificate renewal.
//
//   c++ -std=c++17 service.cpp $(pkg-config --cflags --libs zkclient)
//   ./a.out localhost:2181 web1:80 [ca.pem client.crt client.key]
#include <poll.h>
#include <signal.h>
#include <sys/signalfd.h>

#include <iostream>
#include <zkclient.hpp>

const std::string root = "/examples/service";

std::string describe_peers(const zkc::Cache &cache) {
  const auto leader = cache.leader(root + "/election");
  std::string text = "leader: " + (leader ? leader->name : "unknown") + ", peers:";
  if (const auto peers = cache.get(root + "/peers")) {
    for (const std::string &peer : peers->strings) text += " " + peer;
  }
  return text;
}

// The check makes the server reject the write if this instance no longer leads.
void write_as_leader(zkc::Client &client, const zkc::RecipeStatus &held, const std::string &data) {
  zkc::Call call;
  call.completion = [](const zkc::Result &result) {
    std::cout << "write: " << (result.code == ZKC_OK ? "committed" : result.message) << std::endl;
  };
  client.with(call).async_multi({held.check(), zkc::Op::set(root, data)});
}

int main(int argc, char **argv) try {
  if (argc != 3 && argc != 6) throw std::runtime_error("expected SERVERS NAME [CA CERT KEY]");
  const std::string name = argv[2];

  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  const int signal_fd = signalfd(-1, &signals, SFD_CLOEXEC);
  if (signal_fd < 0) throw std::runtime_error("signalfd failed");

  zkc::Options options;
  options.servers = argv[1];
  options.session_timeout = std::chrono::seconds(15);
  options.flags = ZKC_OPEN_LOOP | ZKC_OPEN_RECREATE;
  if (argc == 6) {
    options.tls_ca = argv[3];
    options.tls_certificate = argv[4];
    options.tls_key = argv[5];
    // Only this certificate's subject gets access, so all instances must use the same subject.
    options.default_acl = {{ZKC_PERM_ALL, "auth", ""}};
  }
  zkc::set_log(ZKC_LOG_INFO, [](auto, auto, std::string_view line) { std::cerr << line << "\n"; });
  zkc::Client client(options);

  // All listeners run inside client.process(), so they need no mutex.
  std::string failure;
  const auto record_failure = [&](const zkc::RecipeStatus &status) {
    if (status.state == ZKC_FAILED) failure = status.message;
  };
  const zkc::Registration registration = client.registration(root + "/peers/" + name);
  registration.on_change(record_failure);
  const zkc::Cache cache = client.start_cache(root, {}, record_failure);
  const zkc::Contender contender = client.contender(root + "/election", name);
  contender.on_change([&](const zkc::RecipeStatus &status) {
    if (status.state == ZKC_HELD) {
      std::cout << "leading in term " << status.token << std::endl;
      write_as_leader(client, status, name);
    } else {
      // Stop the leader's work here.
      std::cout << "not leading" << std::endl;
    }
    if (status.state == ZKC_LOST) {
      std::cerr << "rejoining: " << status.message << "\n";
      if (!contender.rejoin()) failure = status.message;
    }
  });

  std::string peers;
  pollfd sources[] = {{signal_fd, POLLIN, 0}, {client.fd(), POLLIN, 0}};
  while (sources[0].revents == 0) {
    const zkc::Wait wait = client.next_wait();
    poll(sources, 2, wait ? static_cast<int>(wait->count()) : -1);
    client.process();
    if (!failure.empty()) throw std::runtime_error(failure);
    if (const std::string current = describe_peers(cache); current != peers) {
      peers = current;
      std::cout << peers << std::endl;
    }
  }
  // The destructors end the session, so another instance takes over at once.
  std::cout << "done" << std::endl;
} catch (const std::exception &error) {
  std::cerr << "service: " << error.what() << std::endl;
  return 1;
}
