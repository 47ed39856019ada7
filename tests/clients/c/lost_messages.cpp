// Uses a recipe through a proxy that loses messages or ends the session, and checks by a second
// client that nothing is left.
//
//   lost_messages PROXY SERVER PATH loss|expiry RECIPE
#include <chrono>
#include <iostream>
#include <thread>
#include <zkclient.hpp>

namespace {

const std::chrono::seconds patience(60);

void must(bool holds, const std::string &what) {
  if (!holds) throw std::logic_error(what);
}

void use(zkc::Client &client, const std::string &path, const std::string &recipe) {
  if (recipe == "lock") {
    auto held = client.write_lock(path + "/lock", patience);
    must(held.has_value(), "a free lock is won");
    must(!client.read_lock(path + "/lock", std::chrono::seconds(0)), "a lock has one holder");
  } else if (recipe == "read-lock") {
    must(client.read_lock(path + "/lock", patience).has_value(), "a free lock is shared");
  } else if (recipe == "election") {
    must(client.elect(path + "/election", "name", patience).has_value(), "the only candidate leads");
  } else if (recipe == "barrier") {
    auto barrier = client.double_barrier(path + "/barrier", 1, patience);
    must(barrier && barrier->leave(patience), "the only participant passes");
  } else if (recipe == "cache") {
    must(client.cache(path + "/queue").wait_ready(patience), "the cache is filled");
  } else if (recipe == "registration") {
    const zkc::Registration registration = client.registration(path + "/peers/name");
    const auto end = std::chrono::steady_clock::now() + patience;
    while (registration.state() == ZKC_SUSPECT) {
      must(std::chrono::steady_clock::now() < end, "the registration finishes");
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
    must(registration.state() != ZKC_CONFLICT, "a registration recognizes its own znode");
  } else {
    must(recipe == "queue", "the recipe is known");
    auto claim = client.queue_claim(path + "/queue", patience);
    must(claim && claim->data() == "job", "the item is claimed");
  }
}

void wait_empty(zkc::Client &other, const std::string &path) {
  const auto end = std::chrono::steady_clock::now() + patience;
  while (other.exists(path) && !other.children(path).empty()) {
    must(std::chrono::steady_clock::now() < end, path + " becomes empty");
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
}

}  // namespace

int main(int, char **argv) try {
  const std::string path = argv[3];
  const bool may_expire = std::string(argv[4]) == "expiry";
  zkc::Client other(argv[2]), client(argv[1]);
  other.queue_put(path + "/queue", "job");
  try {
    use(client, path, argv[5]);
  } catch (const zkc::Error &error) {
    // A call that does not wait does not outlast a lost connection either.
    const bool is_lost = error.code() == ZKC_CONNECTION_LOSS;
    must(may_expire || is_lost, error.what());
  }
  // The session is still open here, unless it has expired.
  for (const char *name : {"/lock", "/election", "/queue/claims", "/peers"}) {
    wait_empty(other, path + name);
  }
  must(other.queue_take(path + "/queue", patience) == "job", "the item is back in the queue");
  std::cout << "done" << std::endl;
} catch (const std::exception &error) {
  std::cerr << argv[3] << ": " << error.what() << std::endl;
  return 1;
}
