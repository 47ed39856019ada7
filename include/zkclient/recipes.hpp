/* zkclient/recipes.hpp - the objects that the recipes of a Client return.
 * A part of zkclient.hpp; programs include that file.
 * SPDX-License-Identifier: Apache-2.0
 */
#ifndef ZKCLIENT_RECIPES_HPP
#define ZKCLIENT_RECIPES_HPP

#include "types.hpp"

namespace zkc {

/* A lock, a permit or the leadership: released when it goes out of scope. */
class Held {
 public:
  /* Gets the new state. It runs on the thread of the watchers and must not block or throw. */
  using Listener = std::function<void(std::int32_t state)>;

  explicit Held(zkc_held_t *held) : held_(held) {}
  /* The fencing token: larger for every later holder. */
  std::int64_t token() const { return zkc_held_token(held_.get()); }
  /* ZKC_HELD, ZKC_SUSPECT or ZKC_LOST. */
  std::int32_t state() const { return zkc_held_state(held_.get()); }
  /* Calls `listener` when state() changes, in place of any previous listener. Stop exclusive work
   * at ZKC_SUSPECT. Outside a callback, this function, release() and the destructor wait for a
   * running listener to return. See zkc_held_on_change for details. */
  void on_change(Listener listener) const {
    const zkc_held_fn forward = [](std::int32_t new_state, void *data) {
      if (auto &callback = *static_cast<Listener *>(data)) callback(new_state);
    };
    detail::must(zkc_held_on_change(held_.get(), forward, new Listener(std::move(listener)),
                                    detail::drop<Listener>));
  }
  /* Releases it; throws if that fails. */
  void release() { detail::must(zkc_release(held_.release())); }

 private:
  std::unique_ptr<zkc_held_t, detail::Free<zkc_release>> held_;
};

/* The leader of an election. The term is larger for every later leader. */
struct Leader {
  std::string name;
  std::int64_t term;
};

/* An item of a queue that this worker has claimed. It returns to the queue if the claim goes out
 * of scope before done(), or if the session ends. */
class Claim {
 public:
  explicit Claim(zkc_claim_t *claim) : claim_(claim) {}
  /* The item; "" after done(). */
  std::string data() const {
    std::size_t length = 0;
    const void *bytes = zkc_claim_data(claim_.get(), &length);
    return length == 0 ? std::string() : std::string(static_cast<const char *>(bytes), length);
  }
  /* The fencing token: larger for every later claim. */
  std::int64_t token() const { return zkc_claim_token(claim_.get()); }
  /* Removes the item. Throws ZKC_NO_NODE if the claim was lost: another worker gets the item. */
  void done() { detail::must(zkc_claim_done(claim_.release())); }

 private:
  std::unique_ptr<zkc_claim_t, detail::Free<zkc_claim_drop>> claim_;
};

/* A participant inside a double barrier. Without leave() it stays until the session ends. */
class DoubleBarrier {
 public:
  explicit DoubleBarrier(zkc_double_barrier_t *barrier) : barrier_(barrier) {}
  /* Leaves, and waits until all have left. Returns false on timeout; it may be called again. */
  bool leave(Wait wait = forever) {
    return detail::in_time(zkc_double_barrier_leave(barrier_.get(), detail::wait_ms(wait)));
  }

 private:
  std::unique_ptr<zkc_double_barrier_t, detail::Free<zkc_double_barrier_free>> barrier_;
};

/* A copy of a subtree in memory that follows the server. Any thread may read it. */
class Cache {
 public:
  /* Gets ZKC_EVENT_CHANGED or ZKC_EVENT_DELETED with a path, or ZKC_EVENT_SESSION with "" when
   * the whole subtree was read. It runs on the thread of the watchers and must not throw. */
  using Listener = std::function<void(std::int32_t kind, const std::string &path)>;

  explicit Cache(zkc_cache_t *cache) : cache_(cache) {}
  /* Waits until the whole subtree was read on this connection. Returns false on timeout. */
  bool wait_ready(Wait wait = forever) const {
    return detail::in_time(zkc_cache_wait(cache_.get(), detail::wait_ms(wait)));
  }
  /* Data, stat and the sorted names of the children (`strings`) of a znode, or nothing if the copy
   * has none at this path. Sends no request. */
  std::optional<Result> get(const std::string &path) const {
    zkc_result_t *raw = nullptr;
    const std::int32_t code = zkc_cache_get(cache_.get(), path.c_str(), &raw);
    if (code == ZKC_NO_NODE) return std::nullopt;
    return detail::take(code, raw);
  }

 private:
  std::unique_ptr<zkc_cache_t, detail::Free<zkc_cache_free>> cache_;
};

}  // namespace zkc

#endif /* ZKCLIENT_RECIPES_HPP */
