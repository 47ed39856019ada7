// Runs the steps of the recipe search through the C++ layer. It reads one step from each line of
// its input, and answers like tests/src/recipe_search/subject.rs.
#include <zkclient.hpp>

#include <iostream>
#include <map>
#include <mutex>
#include <sstream>
#include <variant>

namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t permits = 2;

struct EventLog {
  std::mutex mutex;
  std::string text;
};

struct LoggedCache {
  zkc::Cache cache;
  std::shared_ptr<EventLog> log;
};

using Object =
    std::variant<zkc::Client, zkc::Contender, zkc::Registration, LoggedCache, zkc::Claim>;
std::map<std::string, Object> objects;

LoggedCache open_cache(zkc::Client &client, const std::string &root) {
  const auto log = std::make_shared<EventLog>();
  const auto record = [log](const zkc::CacheEvent &event) {
    if (event.kind == ZKC_EVENT_SESSION) return;
    const std::lock_guard guard(log->mutex);
    log->text += event.path + "," +
                 (event.kind == ZKC_EVENT_CREATED ? "-" : event.previous.value().text()) + "," +
                 (event.kind == ZKC_EVENT_DELETED ? "-" : event.node.value().text()) + ";";
  };
  return {client.subscribe_cache(root, record), log};
}

std::string read(const zkc::Cache &cache, const std::string &path) {
  const auto node = cache.get(path);
  if (!node) return "none";
  std::string answer = node->text() + " " + std::to_string(node->stat.num_children) + " ";
  for (const std::string &name : node->strings) answer += name;
  return answer;
}

std::optional<zkc::Held> try_lock(zkc::Client &client, const std::string &kind) {
  if (kind == "exclusive") return client.lock("/lock", zkc::no_wait);
  if (kind == "read") return client.read_lock("/lock", zkc::no_wait);
  if (kind == "write") return client.write_lock("/lock", zkc::no_wait);
  return client.semaphore("/lock", permits, zkc::no_wait);
}

zkc::Contender contend(zkc::Client &client, const std::string &kind) {
  if (kind == "exclusive") return client.contender("/lock");
  if (kind == "read") return client.contender("/lock", "", ZKC_LOCK_READ);
  if (kind == "write") return client.contender("/lock", "", ZKC_LOCK_WRITE);
  return client.contender("/lock", "", ZKC_LOCK_SEMAPHORE, permits);
}

std::string call(zkc::Client &client, const std::string &command, const std::string &first,
                 const std::string &second) {
  if (command == "add") return std::to_string(client.counter_add("/counter", 1));
  if (command == "length") return std::to_string(client.queue_length("/queue"));
  if (command == "take") return client.queue_take("/queue", zkc::no_wait).value_or("none");
  if (command == "try") return try_lock(client, first) ? "ok" : "none";
  if (command == "claim") {
    auto claim = client.queue_claim("/queue", zkc::no_wait);
    if (!claim) return "none";
    return std::get<zkc::Claim>(objects.emplace(first, std::move(*claim)).first->second).data();
  }
  if (command == "sync") client.sync("/");
  else if (command == "create") client.create(first, second);
  else if (command == "set") client.set(first, second);
  else if (command == "delete") client.remove(first);
  else if (command == "watch") client.watch(first, std::stoi(second), [](const zkc::Event &) {});
  else if (command == "unwatch") client.remove_watches(first);
  else if (command == "put") client.queue_put("/queue", second, std::stoi(first));
  else if (command == "contend") objects.emplace(first, contend(client, second));
  else if (command == "register") objects.emplace(first, client.registration("/peers/" + first));
  else if (command == "cache") objects.emplace(first, open_cache(client, second));
  else return "unknown command";
  return "ok";
}

std::string run(const std::string &step) {
  std::string command, name, first, second;
  std::istringstream(step) >> command >> name >> first >> second;
  if (command == "connect") {
    zkc::Options options;
    options.servers = first;
    options.flags = ZKC_OPEN_RECREATE;
    options.connect_timeout = 60s;
    objects.emplace(name, zkc::Client(options));
    return "ok";
  }
  if (command == "drop" || command == "done") {
    const auto removed = objects.extract(name);
    if (command == "done") std::get<zkc::Claim>(removed.mapped()).done();
    return "ok";
  }

  Object &object = objects.at(name);
  if (auto *client = std::get_if<zkc::Client>(&object)) return call(*client, command, first, second);
  if (auto *contender = std::get_if<zkc::Contender>(&object)) {
    if (command == "rejoin") return contender->rejoin() ? "ok" : "refused";
    return contender->status().name();
  }
  if (auto *registration = std::get_if<zkc::Registration>(&object)) {
    return registration->status().name();
  }
  const auto &[cache, log] = std::get<LoggedCache>(object);
  if (command == "read") return read(cache, first);
  if (command == "state") return cache.status().name();
  const std::lock_guard guard(log->mutex);
  return std::exchange(log->text, "");
}

}  // namespace

int main() {
  for (std::string step; std::getline(std::cin, step);) {
    try {
      std::cout << run(step) << std::endl;
    } catch (const zkc::Error &error) {
      std::cout << "error " << error.code() << std::endl;
    }
  }
}
