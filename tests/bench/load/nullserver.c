/* A server without state, for benchmarks: the limit that sockets set for one thread. With -f it
 * syncs the writes of each turn before it replies, as an ideal group commit would. */
#include <err.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "dataset.h"
#include "nulllog.h"
#include "options.h"
#include "wire.h"

enum { EVENTS_MAX = 1024 };

/* The large znode of jobs/jobs.go. */
static const char LARGE_PATH[] = "/large";
enum { LARGE_BYTES = 500000 };

typedef struct {
  stream_t stream; /* It is first, because the events of epoll point to it. */
  bool has_session, is_lost;
} connection_t;

static void answer_get(slice_t *in, buffer_t *out) {
  slice_t path = take_field(in);
  if (path.bytes == strlen(LARGE_PATH) && memcmp(path.data, LARGE_PATH, path.bytes) == 0) {
    put_int(out, LARGE_BYTES);
    put_zeros(out, LARGE_BYTES + STAT_BYTES);
    return;
  }
  if (path.bytes > KEY_DIGITS) take(&path, path.bytes - KEY_DIGITS);
  uint32_t key = 0;
  for (size_t i = 0; i < path.bytes; i++) key = key * 10 + (path.data[i] - '0');
  put_int(out, options.value_bytes);
  value_fill(put(out, options.value_bytes), key);
  put_zeros(out, STAT_BYTES);
}

static void answer_set(slice_t *in, buffer_t *out) {
  take_field(in); /* path */
  take_field(in); /* value */
  take_int(in);   /* version */
  put_zeros(out, STAT_BYTES);
}

static void answer_create(slice_t *in, buffer_t *out) {
  slice_t path = take_field(in);
  take_field(in); /* value */
  for (int entries = take_int(in); entries > 0; entries--) {
    take_int(in);   /* permissions */
    take_field(in); /* scheme */
    take_field(in); /* id */
  }
  int digits = take_int(in) & SEQUENTIAL ? SEQUENCE_DIGITS : 0;
  put_int(out, path.bytes + digits);
  memcpy(put(out, path.bytes), path.data, path.bytes);
  memset(put(out, digits), '0', digits);
}

static void answer_multi(slice_t *in, buffer_t *out) {
  for (int op; (op = take_multi_header(in)) != OP_NONE;) {
    put_multi_header(out, op, 0);
    if (op == OP_SET) answer_set(in, out);
    else if (op == OP_CHECK) take(in, take_int(in) + sizeof(int32_t)); /* path, version */
    else answer_create(in, out);
  }
  put_multi_header(out, OP_NONE, -1);
}

static void answer_request(slice_t *in, buffer_t *out) {
  put_int(out, take_int(in));                   /* xid */
  put_zeros(out, ZXID_BYTES + sizeof(int32_t)); /* zxid, error */
  int op = take_int(in);
  bool is_write = op == OP_CREATE || op == OP_DELETE || op == OP_SET || op == OP_MULTI;
  if (is_write && options.log_directory) log_append(*in);
  switch (op) {
  case OP_GET: answer_get(in, out); break;
  case OP_SET: answer_set(in, out); break;
  case OP_CREATE: answer_create(in, out); break;
  case OP_MULTI: answer_multi(in, out); break;
  case OP_SYNC:
    ask_leader();
    memcpy(put(out, in->bytes), in->data, in->bytes);
    break;
  case OP_EXISTS: put_zeros(out, STAT_BYTES); break;
  }
}

/* The reply is the request without its zxid, and with a session. */
static void answer_handshake(slice_t *in, buffer_t *out) {
  put_int(out, take_int(in));
  take(in, ZXID_BYTES);
  put_int(out, take_int(in));     /* timeout */
  put_int(out, take_int(in) | 1); /* the first half of the session's id */
  memcpy(put(out, in->bytes), in->data, in->bytes);
}

static void receive(connection_t *connection) {
  connection->is_lost = !stream_receive(&connection->stream);
  for (slice_t frame; take_frame(&connection->stream, &frame);) {
    buffer_t *out = frame_begin(&connection->stream);
    if (connection->has_session) answer_request(&frame, out);
    else answer_handshake(&frame, out);
    frame_end(&connection->stream);
    connection->has_session = true;
  }
}

static void reply(connection_t *connection) {
  if (!connection->is_lost && stream_send(&connection->stream)) return;
  stream_close(&connection->stream);
  free(connection);
}

static void accept_all(int listener, int epoll) {
  for (int socket; (socket = accept4(listener, NULL, NULL, SOCK_NONBLOCK)) >= 0;) {
    connection_t *connection = calloc(1, sizeof *connection);
    if (!connection) err(1, "calloc");
    stream_open(&connection->stream, socket, epoll);
  }
  if (errno != EAGAIN) err(1, "accept");
}

int main(int argc, char **argv) {
  options_parse(argc, argv);
  if (options.log_directory) log_open();
  int epoll = epoll_create1(0), listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  if (setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) ||
      bind(listener, &options.servers[0], sizeof *options.servers) || listen(listener, SOMAXCONN) ||
      epoll_ctl(epoll, EPOLL_CTL_ADD, listener, &(struct epoll_event){.events = EPOLLIN}))
    err(1, "cannot listen on %s", options.hosts);
  for (;;) {
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(epoll, events, EVENTS_MAX, -1);
    if (count < 0 && errno != EINTR) err(1, "epoll_wait");
    for (int i = 0; i < count; i++) {
      if (events[i].data.ptr) receive(events[i].data.ptr);
      else accept_all(listener, epoll);
    }
    log_commit();
    for (int i = 0; i < count; i++)
      if (events[i].data.ptr) reply(events[i].data.ptr);
  }
}
