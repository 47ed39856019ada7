/* zkclient/types.hpp - errors, results, events and options.
 * A part of zkclient.hpp; programs include that file.
 * SPDX-License-Identifier: Apache-2.0
 */
#ifndef ZKCLIENT_TYPES_HPP
#define ZKCLIENT_TYPES_HPP

#include "../zkclient.h"

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <initializer_list>
#include <memory>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace zkc {

/* A call that failed. */
class Error : public std::runtime_error {
 public:
  Error(std::int32_t code, const std::string &what, bool maybe_executed = false)
      : std::runtime_error(what), code_(code), maybe_executed_(maybe_executed) {}
  /* ZKC_NO_NODE or another. */
  std::int32_t code() const noexcept { return code_; }
  /* Whether it may have been executed all the same. */
  bool maybe_executed() const noexcept { return maybe_executed_; }

 private:
  std::int32_t code_;
  bool maybe_executed_;
};

/* Throws unless `code` is ZKC_OK. The text is zkc_strerror's; zkc_last_error has the reason. */
inline void check(std::int32_t code) {
  if (code != ZKC_OK) throw Error(code, zkc_strerror(code));
}

/* The version of the library that runs, as major.minor.patch. */
inline std::string version() { return zkc_version(); }

/* As a version argument: the znode may have any version. */
inline constexpr std::int32_t any_version = -1;

/* How long a recipe waits: `forever`, `no_wait` or a duration. As in C, -1 ms means no limit, and
 * a smaller duration is refused. */
using Wait = std::optional<std::chrono::milliseconds>;
inline constexpr Wait forever = std::nullopt;
inline constexpr Wait no_wait = std::chrono::milliseconds(0);

/* Data that may be null (std::nullopt), which ZooKeeper distinguishes from empty data. */
using Bytes = std::optional<std::string_view>;

/* An entry of an ACL: {ZKC_PERM_READ, "world", "anyone"}. As an identity, its perms are 0. */
struct Acl {
  std::int32_t perms;
  std::string scheme;
  std::string id;

  bool operator==(const Acl &other) const {
    return perms == other.perms && scheme == other.scheme && id == other.id;
  }
  bool operator!=(const Acl &other) const { return !(*this == other); }
};

/* The ACL that lets everybody do everything. */
inline std::vector<Acl> open_acl() { return {{ZKC_PERM_ALL, "world", "anyone"}}; }

/* The result of a call, copied out of the C result. */
struct Result {
  std::int32_t code = ZKC_OK;
  std::string message;
  bool maybe_executed = false;
  std::string path;
  std::optional<std::string> data;
  zkc_stat_t stat{};
  std::vector<std::string> strings;
  std::int64_t number = 0;
  std::vector<Result> items;
  std::vector<Acl> acl{};

  /* The data; "" for null data. `std::cout << result` prints the same. */
  std::string text() const { return data.value_or(""); }

  static Result of(const zkc_result_t *from) {
    Result to;
    to.code = zkc_result_code(from);
    to.message = zkc_result_message(from);
    to.maybe_executed = zkc_result_maybe_executed(from) != 0;
    if (const char *path = zkc_result_path(from)) to.path = path;
    std::size_t length = 0;
    if (const void *data = zkc_result_data(from, &length)) {
      to.data = std::string(static_cast<const char *>(data), length);
    }
    if (const zkc_stat_t *stat = zkc_result_stat(from)) to.stat = *stat;
    for (std::size_t i = 0; const char *text = zkc_result_string(from, i); ++i) {
      to.strings.emplace_back(text);
    }
    to.number = zkc_result_number(from);
    for (std::size_t i = 0; const zkc_result_t *item = zkc_result_item(from, i); ++i) {
      to.items.push_back(of(item));
    }
    zkc_acl_t entry;
    for (std::size_t i = 0; zkc_result_acl(from, i, &entry) == ZKC_OK; ++i) {
      to.acl.push_back({entry.perms, entry.scheme, entry.id});
    }
    return to;
  }

  /* This result, or an exception when the call failed. */
  Result checked() &&;
};

/* A multi that the server has refused; none of its operations was executed. */
class MultiError : public Error {
 public:
  MultiError(std::int32_t code, std::size_t index) : MultiError(code, index, zkc_strerror(code)) {}
  /* `reason` is the message of the operation that failed, which names its type and path. */
  MultiError(std::int32_t code, std::size_t index, const std::string &reason)
      : Error(code, "the operation at index " + std::to_string(index) +
                        " of the multi failed: " + reason),
        index_(index) {}
  /* The position of the operation that failed, from 0. */
  std::size_t index() const noexcept { return index_; }

 private:
  std::size_t index_;
};

inline Result Result::checked() && {
  if (code == ZKC_OK) return std::move(*this);
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (items[i].code == code) throw MultiError(code, i, items[i].message);
  }
  throw Error(code, message, maybe_executed);
}

/* Prints the data of a result. */
inline std::ostream &operator<<(std::ostream &out, const Result &result) {
  return result.data ? out << *result.data : out;
}

/* An operation of Client::multi or Client::multi_read. It owns its arguments. */
struct Op {
  std::int32_t op;
  std::string path;
  std::int32_t version = any_version;
  std::optional<std::string> data{};
  std::vector<Acl> acl{};
  std::int32_t mode = ZKC_PERSISTENT;
  std::int64_t ttl_ms = 0;

  /* For multi. */
  static Op create(std::string path, Bytes data = "", std::int32_t mode = ZKC_PERSISTENT,
                   std::vector<Acl> acl = open_acl(), std::int64_t ttl_ms = 0) {
    return {ZKC_OP_CREATE, std::move(path), any_version, own(data), std::move(acl), mode, ttl_ms};
  }
  static Op set(std::string path, Bytes data, std::int32_t version = any_version) {
    return {ZKC_OP_SET, std::move(path), version, own(data)};
  }
  static Op remove(std::string path, std::int32_t version = any_version) {
    return {ZKC_OP_DELETE, std::move(path), version};
  }
  static Op check(std::string path, std::int32_t version = any_version) {
    return {ZKC_OP_CHECK, std::move(path), version};
  }
  /* For multi_read. */
  static Op get(std::string path) { return {ZKC_OP_GET, std::move(path)}; }
  static Op children(std::string path) { return {ZKC_OP_CHILDREN, std::move(path)}; }

 private:
  static std::optional<std::string> own(Bytes data) { return std::optional<std::string>(data); }
};

/* A change of the ensemble's members: `joining` (server.N=... lines) and `leaving` (ids), each
 * separated by commas, or `members` as a whole. `version` -1 matches any. */
struct Reconfig {
  std::string joining{}, leaving{}, members{};
  std::int64_t version = any_version;
};

/* What another client needs to resume a session, and the timeout that the server has granted. */
struct Session {
  std::int64_t id = 0;
  std::array<std::uint8_t, 16> password{};
  std::chrono::milliseconds timeout{0};
};

/* A watch event or a change of the session's state. */
struct Event {
  std::int32_t kind;
  std::int32_t state;
  std::string path;
  std::int64_t zxid;
};

using Watcher = std::function<void(const Event &)>;

/* How calls are made; see Client::with. */
struct Call {
  /* How long to wait for the answer; 0 for the client's call_timeout. */
  std::chrono::milliseconds timeout{0};
  /* For async_* calls: gets the result, good or bad, before the future is ready. It runs on the
   * thread of the watchers, and not at all for a call that is refused at once. */
  std::function<void(const Result &)> completion{};
  /* For async_* calls: where the number of the call is written, for Client::cancel. */
  std::uint64_t *ticket = nullptr;
};

/* The settings of a client: the C options, and a watcher of the session's states. */
struct Options {
  std::string servers = "localhost:2181";
  std::chrono::milliseconds session_timeout{30000};
  /* How long connecting and each call may take; 0 for no limit. */
  std::chrono::milliseconds call_timeout{30000};
  /* ZKC_OPEN_*, combined with |. */
  std::uint32_t flags = 0;
  Watcher watcher;
  /* TLS and SASL, as the members of zkc_options_t with these names. An empty string is NULL. */
  std::string tls_ca{}, tls_certificate{}, tls_key{}, tls_password{}, tls_ca_password{};
  std::string sasl_user{}, sasl_password{};
  std::string kerberos_service{}, kerberos_keytab{}, kerberos_principal{};
  /* Limits of unanswered calls and of unsent bytes; 0 for the defaults of zkc_options_t. */
  std::uint64_t pending_max = 0, queued_bytes_max = 0;
  /* A session to resume, from Client::session; by default a new one is opened. */
  Session session{};
};

namespace detail {

inline void told(const zkc_event_t *event, void *data) {
  (*static_cast<Watcher *>(data))(Event{event->kind, event->state, event->path, event->zxid});
}

template <typename T>
void drop(void *data) {
  delete static_cast<T *>(data);
}

/* A deleter that calls a function of the C API. */
template <auto Function>
struct Free {
  template <typename T>
  void operator()(T *object) const {
    Function(object);
  }
};

/* Throws with the reason of the call that has just returned `code` in this thread. */
inline void must(std::int32_t code) {
  if (code == ZKC_OK) return;
  /* Without a result it is unknown whether the request was sent, so it may have been. */
  const bool lost = code == ZKC_CONNECTION_LOSS || code == ZKC_OPERATION_TIMEOUT ||
                    code == ZKC_SESSION_EXPIRED || code == ZKC_CLOSING;
  throw Error(code, zkc_last_error(), lost);
}

/* As `must`, and false for ZKC_NOTHING. */
inline bool in_time(std::int32_t code) {
  if (code != ZKC_NOTHING) must(code);
  return code == ZKC_OK;
}

/* Copies a result of a call that returned `code`, and frees it. */
inline Result take(std::int32_t code, zkc_result_t *raw) {
  if (raw == nullptr) must(code);
  return Result::of(std::unique_ptr<zkc_result_t, Free<zkc_result_free>>(raw).get());
}

/* As Result::checked, but a read of a multi_read may fail without failing the whole. */
inline Result checked(Result result, bool reads) {
  if (!reads || result.items.empty()) return std::move(result).checked();
  return result;
}

/* The state of an async_* call. */
struct Pending {
  std::promise<Result> promise;
  std::function<void(const Result &)> completion;
  bool reads;
};

inline void fulfil(const zkc_result_t *raw, void *data) {
  auto *pending = static_cast<Pending *>(data);
  try {
    Result result = Result::of(raw);
    if (pending->completion) pending->completion(result);
    pending->promise.set_value(checked(std::move(result), pending->reads));
  } catch (...) {
    pending->promise.set_exception(std::current_exception());
  }
}

inline const char *or_null(const std::string &text) {
  return text.empty() ? nullptr : text.c_str();
}

/* An empty view is empty data, not null data. */
inline const void *bytes(Bytes data) { return !data ? nullptr : data->empty() ? "" : data->data(); }
inline std::size_t length(Bytes data) { return data ? data->size() : 0; }

inline std::int64_t wait_ms(Wait wait) { return wait ? wait->count() : -1; }

/* An ACL as the C API takes it. It borrows the strings. */
struct RawAcl {
  explicit RawAcl(const std::vector<Acl> &acl) {
    for (const Acl &it : acl) entries.push_back({it.perms, it.scheme.c_str(), it.id.c_str()});
  }
  /* Never NULL, which would turn an empty ACL into the open one instead of an error. */
  const zkc_acl_t *data() const {
    static const zkc_acl_t none{};
    return entries.empty() ? &none : entries.data();
  }
  std::vector<zkc_acl_t> entries;
};

/* Operations as the C API takes them. They borrow from the originals. */
struct RawOps {
  explicit RawOps(const std::vector<Op> &from) {
    acls.reserve(from.size());
    for (const Op &op : from) {
      const Bytes data(op.data);
      const zkc_acl_t *acl = acls.emplace_back(op.acl).data();
      ops.push_back({op.op, op.version, op.path.c_str(), bytes(data), length(data), acl,
                     op.acl.size(), op.mode, 0, op.ttl_ms});
    }
  }
  std::vector<RawAcl> acls;
  std::vector<zkc_op_t> ops;
};

}  // namespace detail

/* Gets a line of the library's log: its level (ZKC_LOG_*), the library's module, and the text.
 * It runs on any thread, and must neither throw nor call the library. */
using Logger = std::function<void(std::int32_t, std::string_view, std::string_view)>;

/* Sets the logger of all clients of this process; an empty one turns logging off. */
inline void set_log(std::int32_t level, Logger logger) {
  if (!logger) return detail::must(zkc_set_log(level, nullptr, nullptr, nullptr));
  const zkc_log_fn told = [](std::int32_t of, const char *part, const char *line, void *data) {
    (*static_cast<Logger *>(data))(of, part, line);
  };
  detail::must(zkc_set_log(level, told, new Logger(std::move(logger)), detail::drop<Logger>));
}

}  // namespace zkc

#endif /* ZKCLIENT_TYPES_HPP */
