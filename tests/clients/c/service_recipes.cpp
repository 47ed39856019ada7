// Goal: the C++ recipe objects pass their arguments and states through, and are safe to destroy at
// any time. capi/service_recipes.c covers the behavior of the recipes themselves.
// Method: the sanitizers watch objects being destroyed in listeners, beside them and in an outage.
//
//   service_recipes SERVER UNREACHABLE_ADDRESS
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <iostream>
#include <thread>
#include <zkclient.hpp>

#include "capi/common.h"

#define WAIT_UNTIL(condition) wait_until(#condition, [&] { return (condition); })

namespace {

using namespace std::chrono_literals;

void wait_until(const std::string &description, const std::function<bool()> &condition) {
  const auto deadline = std::chrono::steady_clock::now() + 60s;
  while (!condition()) {
    if (std::chrono::steady_clock::now() > deadline) {
      throw std::runtime_error("timed out waiting for " + description);
    }
    std::this_thread::sleep_for(2ms);
  }
}

std::int32_t error_code(const std::function<void()> &call) {
  try {
    call();
    return ZKC_OK;
  } catch (const zkc::Error &error) {
    return error.code();
  }
}

// This must run before the process has threads, because ThreadSanitizer cannot follow such a fork.
void a_lock_is_free_when_its_scope_ends(const zkc::Options &options) {
  for (int round = 0; round < 10; ++round) {
    const pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
      // The previous child's session is still open, because _exit skips the client's destructor.
      zkc::Client client(options);
      {
        const auto held = client.lock("/exit", zkc::no_wait);
        CHECK(held);
      }
      _exit(0);
    }
    int status = 1;
    CHECK(waitpid(child, &status, 0) == child && status == 0);
  }
}

// This forks too. The child's standard error must show why the exception ended it.
void an_exception_in_a_listener_is_printed(const zkc::Options &options) {
  int ends[2];
  CHECK(pipe(ends) == 0);
  const pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    const rlimit no_core_file{0, 0};
    setrlimit(RLIMIT_CORE, &no_core_file);
    dup2(ends[1], STDERR_FILENO);
    zkc::Client client(options);
    const auto contender = client.contender("/throwing");
    contender.on_change([&](const zkc::RecipeStatus &) { client.sync("/"); });
    std::this_thread::sleep_for(60s);
    _exit(0);
  }
  close(ends[1]);
  std::string output;
  for (char byte; read(ends[0], &byte, 1) == 1;) output += byte;
  close(ends[0]);
  CHECK(waitpid(child, nullptr, 0) == child);
  CHECK(output.find("blocking call") != std::string::npos);
}

bool contains(const std::string &text, const std::string &part) {
  return text.find(part) != std::string::npos;
}

void a_status_can_be_read_outside_a_listener(zkc::Client &client) {
  const auto contender = client.contender("/status");
  WAIT_UNTIL(contender.state() == ZKC_HELD);
  const zkc::RecipeStatus held = contender.status();
  CHECK(held.name() == std::string("held") && held.message.empty());
  CHECK(held.token == client.exists(held.path)->czxid);
  client.multi({held.check()});

  client.remove(held.path);
  WAIT_UNTIL(contender.state() == ZKC_LOST);
  CHECK(contender.status().code == ZKC_NO_NODE && contains(contender.status().message, held.path));
  CHECK(zkc::session_state_name(client.state()) == std::string("connected"));
  CHECK(zkc::recipe_state_name(0) == std::string("unknown"));
}

void recipes_explain_a_missing_connection(zkc::Options options, const std::string &unreachable) {
  options.servers = unreachable;
  auto client = zkc::Client::open(options);
  const auto contender = client.contender("/lock");
  const auto registration = client.registration("/instance");
  const auto cache = client.start_cache("/");
  WAIT_UNTIL(contains(contender.status().message, "connection refused"));
  WAIT_UNTIL(contains(registration.status().message, "connection refused"));
  WAIT_UNTIL(contains(cache.status().message, "connection refused"));
  CHECK(contender.status().state == ZKC_WAITING && cache.status().state == ZKC_STALE);

  zkc::check_started(client.async_sync("/"));
  CHECK(error_code([&] { zkc::check_started(client.async_sync("x")); }) == ZKC_BAD_ARGUMENTS);
}

void failures_name_the_operation_and_the_path(zkc::Options options) {
  options.servers += "/absent";
  std::promise<std::string> message;
  auto reported = message.get_future();
  zkc::Client client(options);
  CHECK(error_code([&] { (void)client.lock("/lock"); }) == ZKC_NO_NODE);
  CHECK(contains(zkc_last_error(), "create /absent/lock (the chroot does not exist)"));
  CHECK(error_code([&] { client.queue_put("/jobs", ""); }) == ZKC_NO_NODE);
  CHECK(contains(zkc_last_error(), "add to the queue /jobs: "));

  auto contender = client.contender("/leader");
  contender.on_change([&](const zkc::RecipeStatus &status) {
    if (status.state == ZKC_LOST) message.set_value(status.message);
  });
  CHECK(contains(reported.get(), "create /absent/leader"));
  auto registration = client.registration("/instance", "");
  client.close();
  CHECK(!registration.set_data("new"));
  CHECK(contains(zkc_last_error(), "set /instance: "));
  CHECK(!contender.rejoin());
  CHECK(contains(zkc_last_error(), "rejoin /leader: "));
  CHECK(error_code([&] { contender.release(); }) == ZKC_CLOSING);
  CHECK(contains(zkc_last_error(), "release /leader: "));
}

// If each destructor waited even one second, the session would expire before the outage ends.
void destructors_do_not_wait_in_an_outage(zkc::Options options, const std::string &unreachable) {
  options.call_timeout = 0ms;
  zkc::Client client(options);
  {
    std::vector<zkc::Held> locks;
    std::vector<zkc::Contender> contenders;
    std::vector<zkc::Registration> registrations;
    for (int i = 0; i < 40; ++i) {
      const std::string path = "/outage/" + std::to_string(i);
      locks.push_back(*client.lock(path));
      contenders.push_back(client.contender(path));
      registrations.push_back(client.registration(path + "-instance"));
    }
    WAIT_UNTIL(client.ephemerals().size() == 120);
    client.set_servers(unreachable);
    WAIT_UNTIL(locks.back().state() == ZKC_SUSPECT);
  }
  client.set_servers(options.servers);
  client.wait_connected();
  WAIT_UNTIL(client.ephemerals().empty());
}

void a_former_holder_cannot_write(zkc::Client &client) {
  client.create("/report");
  const auto held = client.lock("/guard");
  client.multi({held->check(), zkc::Op::set("/report", "holder")});
  client.remove(held->path());
  try {
    client.multi({held->check(), zkc::Op::set("/report", "former holder")});
  } catch (const zkc::MultiError &error) {
    CHECK(error.index() == 0 && error.code() == ZKC_NO_NODE);
  }
  CHECK(client.get("/report").text() == "holder");
}

void arguments_reach_the_library(zkc::Client &client) {
  CODE(ZKC_BAD_ARGUMENTS, error_code([&] { (void)client.contender("/a", "", ZKC_LOCK_READ, 2); }));
  CODE(ZKC_BAD_ARGUMENTS, error_code([&] { (void)client.registration("relative"); }));
  const auto captured = std::make_shared<int>();
  CODE(ZKC_BAD_ARGUMENTS,
       error_code([&] { (void)client.start_cache("relative", {}, [captured](auto &) {}); }));
  CHECK(captured.use_count() == 1);

  zkc::Contender first = client.contender("/permits", "", ZKC_LOCK_SEMAPHORE, 2);
  zkc::Contender second = client.contender("/permits", "", ZKC_LOCK_SEMAPHORE, 2);
  first.on_change({});
  WAIT_UNTIL(first.state() == ZKC_HELD && second.state() == ZKC_HELD);
  first = std::move(second);
  WAIT_UNTIL(client.ephemerals("/permits").size() == 1);
  CHECK(first.state() == ZKC_HELD && second.state() == ZKC_LOST && !second.rejoin());
  first.release();
  CHECK(client.ephemerals("/permits").empty());
  CODE(ZKC_BAD_ARGUMENTS, error_code([&] { first.release(); }));

  zkc::Registration registration = client.registration("/instance", "first");
  WAIT_UNTIL(registration.state() == ZKC_REGISTERED);
  CHECK(client.get("/instance").text() == "first");
  CHECK(registration.set_data("second"));
  WAIT_UNTIL(client.get("/instance").text() == "second");
  registration.close();
  CHECK(!client.exists("/instance") && !registration.set_data("third"));
}

void recipes_run_in_an_event_loop(zkc::Options options, zkc::Client &other) {
  options.flags = ZKC_OPEN_LOOP;
  options.default_acl = {{ZKC_PERM_ALL & ~ZKC_PERM_ADMIN, "world", "anyone"}};
  zkc::Client client(options);
  const auto process_until = [&](const char *description, const std::function<bool()> &condition) {
    wait_until(description, [&] {
      client.process();
      return condition();
    });
  };
  zkc::RecipeStatus lock, subtree;
  const zkc::Cache cache = client.start_cache("/loop", {}, [&](auto &status) { subtree = status; });
  const zkc::Contender contender = client.contender("/loop", "ann");
  contender.on_change([&](auto &status) { lock = status; });
  process_until("the leader", [&] { return lock.state == ZKC_HELD && cache.leader("/loop"); });
  CHECK(subtree.state == ZKC_CURRENT);
  CHECK(cache.leader("/loop")->name == "ann" && cache.leader("/loop")->term == lock.token);
  CHECK(other.get_acl(lock.path).acl == options.default_acl);

  other.multi({lock.check(), zkc::Op::remove(lock.path)});
  process_until("the loss", [&] { return lock.state == ZKC_LOST && !cache.leader("/loop"); });
  CHECK(lock.code == ZKC_NO_NODE && !lock.message.empty());
  CHECK(contender.rejoin());
  process_until("the next term", [&] { return lock.state == ZKC_HELD; });
}

void a_listener_destroys_its_own_object(zkc::Client &client) {
  auto blocker = client.lock("/self");
  const auto calls = std::make_shared<std::atomic<int>>(0);
  std::optional<zkc::Contender> contender = client.contender("/self");
  contender->on_change([&contender, calls](auto &status) {
    if (status.state != ZKC_HELD) return;
    contender.reset();
    ++*calls;
  });
  blocker.reset();
  WAIT_UNTIL(*calls == 1 && calls.use_count() == 1 && client.ephemerals("/self").empty());
}

// A listener that uses its object while the main thread is destroying that object.
class SlowListener {
 public:
  void run(const std::function<void()> &use_object) {
    ++started_;
    std::this_thread::sleep_for(100ms);
    use_object();
    ++finished_;
  }
  void check_is_awaited_by(const std::function<void()> &destroy) {
    WAIT_UNTIL(started_ > 0);
    destroy();
    CHECK(finished_ == started_);
  }

 private:
  std::atomic<int> started_{0};
  int finished_ = 0;
};

void destroying_a_contender_waits_for_its_listener(zkc::Client &client) {
  for (const std::string method : {"destructor", "release", "assignment"}) {
    SlowListener listener;
    const std::string path = "/" + method;
    auto owner = std::make_unique<zkc::Contender>(client.contender(path));
    zkc::Contender &contender = *owner;
    WAIT_UNTIL(contender.state() == ZKC_HELD);
    client.remove_all(path);
    WAIT_UNTIL(contender.state() == ZKC_LOST);
    contender.on_change([&](auto &) { listener.run([&] { CHECK(contender.rejoin()); }); });
    listener.check_is_awaited_by([&] {
      if (method == "release") contender.release();
      if (method == "assignment") contender = client.contender("/replacement");
      if (method == "destructor") owner.reset();
    });
    WAIT_UNTIL(client.ephemerals(path).empty());
  }
}

void destroying_a_registration_waits_for_its_listener(zkc::Client &client) {
  SlowListener listener;
  auto owner = std::make_unique<zkc::Registration>(client.registration("/slow"));
  const zkc::Registration &registration = *owner;
  registration.on_change([&](auto &) { listener.run([&] { CHECK(registration.set_data("x")); }); });
  listener.check_is_awaited_by([&] { owner.reset(); });
  WAIT_UNTIL(!client.exists("/slow"));
}

void destroying_a_cache_waits_for_its_listener(zkc::Client &client) {
  SlowListener listener;
  std::atomic<const zkc::Cache *> cache{nullptr};
  auto owner = std::make_unique<zkc::Cache>(client.start_cache("/cached", [&](auto kind, auto &) {
    if (kind == ZKC_EVENT_CHANGED) listener.run([&] { CHECK(cache.load()->get("/cached")); });
  }));
  cache = owner.get();
  client.create("/cached");
  listener.check_is_awaited_by([&] { owner.reset(); });
}

void releasing_a_lock_waits_for_its_listener(zkc::Client &client) {
  SlowListener listener;
  zkc::Held held = *client.lock("/slow-lock");
  const std::int64_t token = held.token();
  held.on_change([&](auto) { listener.run([&] { CHECK(held.token() == token); }); });
  client.remove(held.path());
  listener.check_is_awaited_by([&] { held.release(); });
}

void a_lock_is_freed_once_if_its_listener_also_releases_it(zkc::Client &client) {
  zkc::Held held = *client.lock("/released-twice");
  std::atomic<bool> is_lost{false};
  std::atomic<int> refused{0}, finished{0};
  const auto release = [&] {
    if (error_code([&] { held.release(); }) == ZKC_BAD_ARGUMENTS) ++refused;
    ++finished;
  };
  held.on_change([&](std::int32_t state) {
    if (state != ZKC_LOST) return;
    is_lost = true;
    std::this_thread::sleep_for(100ms);
    release();
  });
  client.remove(held.path());
  WAIT_UNTIL(is_lost.load());
  release();
  WAIT_UNTIL(finished == 2);
  CHECK(refused == 1);
}

}  // namespace

int main(int argc, char **argv) try {
  CHECK(argc == 3);
  zkc::Options options;
  options.servers = argv[1];
  a_lock_is_free_when_its_scope_ends(options);
  an_exception_in_a_listener_is_printed(options);
  destructors_do_not_wait_in_an_outage(options, argv[2]);
  recipes_explain_a_missing_connection(options, argv[2]);
  failures_name_the_operation_and_the_path(options);

  zkc::Client client(options);
  a_former_holder_cannot_write(client);
  a_status_can_be_read_outside_a_listener(client);
  arguments_reach_the_library(client);
  recipes_run_in_an_event_loop(options, client);
  a_listener_destroys_its_own_object(client);
  destroying_a_contender_waits_for_its_listener(client);
  destroying_a_registration_waits_for_its_listener(client);
  destroying_a_cache_waits_for_its_listener(client);
  releasing_a_lock_waits_for_its_listener(client);
  a_lock_is_freed_once_if_its_listener_also_releases_it(client);
  std::cout << "done" << std::endl;
} catch (const std::exception &error) {
  std::cerr << error.what() << std::endl;
  return 1;
}
