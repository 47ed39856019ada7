/* zkclient/recipes.hpp - the locks, claims, barriers and caches that a Client returns.
 * Include zkclient.hpp instead of including this file directly.
 * SPDX-License-Identifier: Apache-2.0
 */
#ifndef ZKCLIENT_RECIPES_HPP
#define ZKCLIENT_RECIPES_HPP

#include "types.hpp"

namespace zkc {

/* An acquired lock, semaphore permit or leadership, which is released when it goes out of scope. */
class Held {
 public:
  /* A callback that receives the new state. It runs on the same thread as watchers, and must not
   * block or throw. */
  using Listener = std::function<void(std::int32_t state)>;

  explicit Held(zkc_held_t *held) : held_(held) {}
  /* Returns the fencing token, which increases with each new holder. */
  std::int64_t token() const { return zkc_held_token(held_.get()); }
  /* Returns ZKC_HELD, ZKC_SUSPECT or ZKC_LOST. */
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
  /* Releases the lock now, and throws on failure. */
  void release() { detail::must(zkc_release(held_.release())); }

 private:
  std::unique_ptr<zkc_held_t, detail::Free<zkc_release>> held_;
};

/* The leader of an election. The term increases with each new leader. */
struct Leader {
  std::string name;
  std::int64_t term;
};

/* A queue item that this worker has claimed. The item returns to the queue if the session ends,
 * or if the claim goes out of scope before you call done(). */
class Claim {
 public:
  explicit Claim(zkc_claim_t *claim) : claim_(claim) {}
  /* Returns the item's data, or "" after done() has been called. */
  std::string data() const {
    std::size_t length = 0;
    const void *bytes = zkc_claim_data(claim_.get(), &length);
    return length == 0 ? std::string() : std::string(static_cast<const char *>(bytes), length);
  }
  /* Returns the fencing token, which increases with each new claim. */
  std::int64_t token() const { return zkc_claim_token(claim_.get()); }
  /* Removes the item from the queue. Throws an Error with the code ZKC_NO_NODE if the claim was
   * lost, in which case another worker gets the item. */
  void done() { detail::must(zkc_claim_done(claim_.release())); }

 private:
  std::unique_ptr<zkc_claim_t, detail::Free<zkc_claim_drop>> claim_;
};

/* A participant in a double barrier. It stays inside until you call leave() or the session ends. */
class DoubleBarrier {
 public:
  explicit DoubleBarrier(zkc_double_barrier_t *barrier) : barrier_(barrier) {}
  /* Leaves the barrier and waits until all participants have left. Returns false on timeout,
   * after which you can retry. */
  bool leave(Wait wait = forever) {
    return detail::in_time(zkc_double_barrier_leave(barrier_.get(), detail::wait_ms(wait)));
  }

 private:
  std::unique_ptr<zkc_double_barrier_t, detail::Free<zkc_double_barrier_free>> barrier_;
};

/* An in-memory copy of a subtree that is kept up to date. Any thread may read it. */
class Cache {
 public:
  /* A callback for cache updates. It receives ZKC_EVENT_CHANGED or ZKC_EVENT_DELETED with the
   * znode's path, or ZKC_EVENT_SESSION with an empty path once the entire subtree has been
   * loaded. It runs on the same thread as watchers, and must not throw. */
  using Listener = std::function<void(std::int32_t kind, const std::string &path)>;

  explicit Cache(zkc_cache_t *cache) : cache_(cache) {}
  /* Waits until the entire subtree has been loaded over the current connection. Returns false on
   * timeout. */
  bool wait_ready(Wait wait = forever) const {
    return detail::in_time(zkc_cache_wait(cache_.get(), detail::wait_ms(wait)));
  }
  /* Returns a znode's data, stat and sorted child names (in `strings`) without contacting the
   * server. Returns std::nullopt if the znode is not in the cache. */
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
