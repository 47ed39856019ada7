// A service that registers itself, discovers its peers, and works while it is the leader. It
// survives failed servers, session expiry and certificate renewal, and stops at SIGTERM.
//
// Replace the settings in open_client with the file libzkclient.cpp that `zkctl ensemble add-app`
// writes. Then build the service, and give each instance its own name:
//
//   c++ -std=c++17 -pthread service.cpp $(pkg-config --cflags --libs zkclient)
//   ./a.out web1:80
#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>

#include <atomic>
#include <iostream>
#include <thread>
#include <zkclient.hpp>

using namespace std::chrono_literals;

// Writes a line in one piece, because several threads print.
void print(std::string_view line) { std::cout << std::string(line) + "\n" << std::flush; }

zkc::Client open_client() {
  zkc::set_log(ZKC_LOG_INFO, [](auto, auto, std::string_view line) { print(line); });

  zkc::Options options;
  options.servers = "zk1:2281,zk2:2281,zk3:2281/orders";
  options.flags = ZKC_OPEN_RECREATE;  // Replace the session when it expires.
  options.tls_ca = "/etc/zk-tls/ca.pem";
  options.tls_certificate = "/etc/zk-tls/orders.pem";
  options.default_acl = {{ZKC_PERM_ALL, "x509", "CN=orders"}};
  auto client = zkc::Client::open(options);
  return client;
}

// The check makes the server reject the write if this instance no longer leads.
bool write_as_leader(zkc::Client &client, const zkc::RecipeStatus &held, const std::string &name) {
  try {
    client.with({2s}).multi({held.check(), zkc::Op::set("/", name)});
    print("write: committed");
    return true;
  } catch (const zkc::Error &error) {
    print(std::string("write: ") + error.what());
    return false;
  }
}

// Does the leader's work on a thread. The destructor waits until that work has stopped.
class Worker {
 public:
  Worker(zkc::Client client, zkc::RecipeStatus held, std::string name)
      : token(held.token), thread_(&Worker::run, this, client, held, name) {}
  ~Worker() {
    must_stop_ = true;
    thread_.join();
  }

  const std::int64_t token;

 private:
  void run(zkc::Client client, zkc::RecipeStatus held, std::string name) {
    print("leading in term " + std::to_string(held.token));
    while (!must_stop_ && !write_as_leader(client, held, name)) std::this_thread::sleep_for(1s);
    // Replace the sleep with one job. A job must take less than a third of the session timeout.
    while (!must_stop_) std::this_thread::sleep_for(1s);
    print("not leading");
  }

  std::atomic<bool> must_stop_{false};
  std::thread thread_;
};

std::string describe_peers(const zkc::Cache &cache) {
  if (cache.status().state != ZKC_CURRENT) return "leader and peers: unknown";
  const auto leader = cache.leader("/election");
  std::string text = "leader: " + (leader ? leader->name : "unknown") + ", peers:";
  if (const auto peers = cache.get("/peers")) {
    for (const std::string &peer : peers->strings) text += " " + peer;
  }
  return text;
}

void print_if_changed(const std::string &line, std::string &previous) {
  if (line != previous) print(line);
  previous = line;
}

// Returns a descriptor that becomes readable at SIGTERM or SIGINT.
int open_signal_fd() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  return signalfd(-1, &signals, SFD_CLOEXEC);
}

int main(int argc, char **argv) try {
  if (argc != 2) throw std::runtime_error("expected the name of this instance");
  const std::string name = argv[1];
  const int signal_fd = open_signal_fd();
  const int wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (signal_fd < 0 || wake_fd < 0) throw std::runtime_error("cannot open a file descriptor");
  zkc::Client client = open_client();

  const auto wake = [wake_fd](const auto &...) { eventfd_write(wake_fd, 1); };
  const zkc::Registration registration = client.registration("/peers/" + name);
  registration.on_change(wake);
  const zkc::Cache cache = client.start_cache("/", wake, wake);
  const zkc::Contender contender = client.contender("/election", name);
  contender.on_change(wake);
  // This is declared after the contender, so that an exception also stops the work first.
  std::optional<Worker> worker;

  std::string printed_status, printed_peers;
  pollfd sources[] = {{signal_fd, POLLIN, 0}, {wake_fd, POLLIN, 0}};
  while (sources[0].revents == 0) {
    const zkc::RecipeStatus status = contender.status();
    print_if_changed(std::string("election: ") + status.name() + " " + status.message,
                     printed_status);
    if (worker && (status.state != ZKC_HELD || status.token != worker->token)) worker.reset();
    if (!worker && status.state == ZKC_HELD) worker.emplace(client, status, name);
    if (status.state == ZKC_LOST && !contender.rejoin()) throw std::runtime_error(status.message);

    for (const zkc::RecipeStatus &other : {registration.status(), cache.status()}) {
      if (other.state == ZKC_FAILED) throw std::runtime_error(other.message);
    }
    print_if_changed(describe_peers(cache), printed_peers);

    // The timeout keeps the reason for a missing connection up to date.
    poll(sources, 2, 5000);
    eventfd_t wakeups;
    eventfd_read(wake_fd, &wakeups);
  }

  worker.reset();  // Stop the work, and wait for it.
  client.close();  // Only then let another instance take over.
  print("done");
} catch (const std::exception &error) {
  std::cerr << "service: " << error.what() << std::endl;
  return 1;
}
