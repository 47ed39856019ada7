// The C++ layer where something fails: a server that is down, calls that are refused at once.
//
//   client_cpp SERVER NOBODY      NOBODY is an address without a server
#include <zkclient.hpp>

#include <cstdio>
#include <cstdlib>
#include <functional>

#define CHECK(what)                                                          \
  do {                                                                       \
    if (!(what)) {                                                           \
      std::fprintf(stderr, "%s:%d: not so: %s\n", __FILE__, __LINE__, #what); \
      std::exit(1);                                                          \
    }                                                                        \
  } while (0)

// A watcher, and a way to see whether the library has dropped it.
struct Watched {
  std::shared_ptr<int> kept = std::make_shared<int>(0);
  std::weak_ptr<int> seen = kept;

  zkc::Watcher take() {
    return [kept = std::move(kept)](const zkc::Event &) {};
  }
};

// The error of a call that must fail.
static zkc::Error failure(const std::function<void()> &call) {
  try {
    call();
  } catch (const zkc::Error &error) {
    return error;
  }
  std::fprintf(stderr, "a call went well that must fail\n");
  std::exit(1);
}

static void opening(const std::string &servers, std::int32_t code) {
  Watched watched;
  zkc::Options options;
  options.servers = servers;
  options.call_timeout = std::chrono::milliseconds(300);
  options.watcher = watched.take();
  CHECK(failure([&] { zkc::Client client(options); }).code() == code);
  options.watcher = nullptr;
  CHECK(watched.seen.expired());
}

// Each call once, with a path and a client that make it fail at once.
static void refused(zkc::Client &client, const std::string &path, std::int32_t code,
                    const std::string &words) {
  const std::vector<std::function<void()>> calls = {
      [&] { client.async_create(path, "x").get(); },
      [&] { client.async_remove(path).get(); },
      [&] { client.async_get(path).get(); },
      [&] { client.async_set(path, "x").get(); },
      [&] { client.async_children(path).get(); },
      [&] { client.create(path, "x"); },
      [&] { client.remove(path); },
      [&] { client.set(path, "x"); },
      [&] { client.sync(path); },
  };
  for (const auto &call : calls) {
    const zkc::Error error = failure(call);
    CHECK(error.code() == code);
    CHECK(std::string(error.what()).find(words) != std::string::npos);
  }
  const std::vector<std::function<void(zkc::Watcher)>> watching = {
      [&](zkc::Watcher watcher) { client.exists(path, std::move(watcher)); },
      [&](zkc::Watcher watcher) { client.get(path, std::move(watcher)); },
      [&](zkc::Watcher watcher) { client.children(path, std::move(watcher)); },
      [&](zkc::Watcher watcher) {
        client.watch(path, ZKC_WATCH_PERSISTENT, std::move(watcher));
      },
  };
  for (const auto &call : watching) {
    Watched watched;
    CHECK(failure([&] { call(watched.take()); }).code() == code);
    CHECK(watched.seen.expired());
  }
  CHECK(failure([&] { client.lock(path); }).code() == code);
  CHECK(failure([&] { client.elect(path, "me"); }).code() == code);
}

// A lock and the leadership are held until the scope ends or they are released, and no longer.
static void holding(zkc::Client &client, zkc::Client &other) {
  using Take = std::function<std::optional<zkc::Held>(
      zkc::Client &, std::optional<std::chrono::milliseconds>)>;
  const std::vector<Take> takes = {
      [](zkc::Client &by, auto wait) { return by.lock("/lock", wait); },
      [](zkc::Client &by, auto wait) { return by.elect("/election", "me", wait); },
  };
  const std::chrono::milliseconds no_wait(0), limit(20000);
  for (const auto &take : takes) {
    {
      auto held = take(client, std::nullopt);
      CHECK(held && held->state() == ZKC_HELD && held->token() > 0);
      CHECK(!take(other, no_wait));
    }
    auto held = take(other, limit);
    CHECK(held && held->state() == ZKC_HELD);
    CHECK(!take(client, no_wait));
    held->release();
    CHECK(take(client, limit));
  }
}

static int dropped = 0;

// A C program that passes NULL for the handle's address still gets its data dropped.
static void no_place_for_the_handle(const std::string &servers) {
  zkc_options_t raw;
  zkc::check(zkc_options_init(&raw, sizeof raw));
  raw.servers = servers.c_str();
  raw.drop = [](void *) { dropped++; };
  CHECK(zkc_open(&raw, nullptr) == ZKC_BAD_ARGUMENTS && dropped == 1);
  CHECK(zkc_connect(&raw, nullptr) == ZKC_BAD_ARGUMENTS && dropped == 2);
}

int main(int argc, char **argv) {
  CHECK(argc == 3);
  const std::string server = argv[1], nobody = argv[2];
  opening(nobody, ZKC_OPERATION_TIMEOUT);
  opening("a:0", ZKC_BAD_ARGUMENTS);
  no_place_for_the_handle(server);
  zkc::Options options;
  options.servers = server;
  zkc::Client client(options), other(options);
  refused(client, "relative/path", ZKC_BAD_ARGUMENTS, "relative/path");
  CHECK(client.async_create("/there", "x").get().path == "/there");
  CHECK(client.async_get("/there").get().data == "x");
  CHECK(failure([&] { client.async_get("/not-there").get(); }).code() == ZKC_NO_NODE);
  holding(client, other);
  client.close();
  refused(client, "/there", ZKC_CLOSING, "closed");
  std::puts("done");
  return 0;
}
