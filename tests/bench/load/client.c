#include "client.h"

#include <err.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "measure.h"
#include "options.h"

enum { EVENTS_MAX = 1024, CONNECTING_MAX = 200, IN_FLIGHT_MAX = 2000000, STALL_S_MAX = 120 };
enum { XID_EVENT = -1, XID_PING = -2, SOURCE_ADDRESSES = 200, ONE_HOST_MAX = 1000 };

client_t client;
static int epoll, connecting, opened;
static double progress_s, next_visit_s;
static bool may_reconnect;

/* Several source addresses keep a run with many connections from using up the ports. */
static void bind_source(int socket) {
  struct sockaddr_in source = {.sin_family = AF_INET};
  source.sin_addr.s_addr = htonl(INADDR_LOOPBACK + opened % SOURCE_ADDRESSES);
  if (setsockopt(socket, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &(int){1}, sizeof(int)) ||
      bind(socket, &source, sizeof source))
    err(1, "bind");
}

void session_open(session_t *session) {
  session->state = CONNECTING;
  session->opened_s = now_s();
  connecting++;
  int descriptor = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
  if (descriptor < 0) err(1, "socket %d (see ulimit -n)", session->index);
  if (opened > options.connections || options.connections > ONE_HOST_MAX) bind_source(descriptor);
  opened++;
  struct sockaddr_in *server = &options.servers[session->index % options.server_count];
  if (connect(descriptor, server, sizeof *server) && errno != EINPROGRESS) err(1, "connect");
  stream_open(&session->stream, descriptor, epoll);

  buffer_t *out = frame_begin(&session->stream);
  put_zeros(out, sizeof(int32_t) + ZXID_BYTES); /* protocol version, last zxid */
  put_int(out, options.timeout_ms);
  put_zeros(out, sizeof(int64_t)); /* session id */
  put_int(out, PASSWORD_BYTES);
  put_zeros(out, PASSWORD_BYTES);
  put_bool(out, false); /* read-only */
  frame_end(&session->stream);
  stream_send(&session->stream); /* The next poll reports a failure. */
}

static void on_lost(session_t *session) {
  if (session->state != CONNECTING || !may_reconnect) errx(1, "a connection was lost");
  stream_close(&session->stream);
  connecting--;
  usleep(1000);
  session_open(session);
}

void session_send(session_t *session) {
  if (!stream_send(&session->stream)) on_lost(session);
}

static buffer_t *begin_header(session_t *session, int32_t xid, int op) {
  buffer_t *out = frame_begin(&session->stream);
  put_int(out, xid);
  put_int(out, op);
  return out;
}

buffer_t *session_request(session_t *session, int op, uint32_t expected) {
  if (++client.in_flight > IN_FLIGHT_MAX) errx(1, "too many requests in flight; lower -R or -p");
  session->in_flight++;
  request_t *request = put(&session->requests, sizeof *request);
  *request = (request_t){++session->xid, op, expected, client.time_s};
  return begin_header(session, session->xid, op);
}

void session_close(session_t *session) {
  session_request(session, OP_CLOSE, 0);
  frame_end(&session->stream);
}

static void on_handshake(session_t *session, slice_t frame) {
  take_int(&frame); /* protocol version */
  int timeout_ms = take_int(&frame);
  if (timeout_ms <= 0) errx(1, "the server refused a session");
  progress_s = client.time_s;
  session->state = READY;
  connecting--;
  if (client.on_connected) client.on_connected(session);
}

static void on_frame(session_t *session, slice_t frame) {
  int32_t xid = take_int(&frame);
  if (xid == XID_PING) return;
  progress_s = client.time_s;
  if (xid == XID_EVENT) {
    client.events++;
    client.last_event_s = client.time_s;
    return;
  }
  if (!session->in_flight) errx(1, "the reply with xid %d has no request", xid);
  request_t request = *(request_t *)(session->requests.data + session->requests.start);
  session->requests.start += sizeof request;
  compact(&session->requests);
  session->in_flight--;
  client.in_flight--;
  check_reply(&request, xid, frame);
  if (request.op == OP_CLOSE) {
    stream_close(&session->stream);
    session->state = CLOSED;
  }
  if (client.on_reply) client.on_reply(session, &request);
}

/* Visits each session three times in a timeout, evenly spread, and pings if it has been idle. */
static void ping_idle_sessions(void) {
  static int visits;
  int count = options.connections + 1;
  for (; next_visit_s < client.time_s; next_visit_s += options.timeout_ms / 3e3 / count) {
    session_t *session = &client.sessions[visits++ % count];
    bool is_idle = !session->in_flight && session->xid == session->xid_at_last_visit;
    session->xid_at_last_visit = session->xid;
    if (session->state != READY || !is_idle) continue;
    begin_header(session, XID_PING, OP_PING);
    frame_end(&session->stream);
    session_send(session);
  }
}

void client_poll(double timeout_s) {
  struct epoll_event events[EVENTS_MAX];
  int64_t timeout_ns = timeout_s > 0 ? timeout_s * 1e9 : 0;
  struct timespec timeout = {timeout_ns / 1000000000, timeout_ns % 1000000000};
  int count = epoll_pwait2(epoll, events, EVENTS_MAX, &timeout, NULL);
  if (count < 0 && errno != EINTR) err(1, "epoll_pwait2");
  if (count <= 0) client.time_s = now_s();
  for (int i = 0; i < count; i++) {
    session_t *session = events[i].data.ptr;
    if (!stream_receive(&session->stream)) on_lost(session);
    client.time_s = now_s();
    for (slice_t frame; take_frame(&session->stream, &frame);) {
      if (session->state == CONNECTING) on_handshake(session, frame);
      else on_frame(session, frame);
    }
    session_send(session);
  }
  ping_idle_sessions();
}

void client_wait(void) {
  client_poll(0.1);
  if (client.time_s - progress_s > STALL_S_MAX) errx(1, "no reply for %d s", STALL_S_MAX);
}

void client_drain(void) {
  progress_s = now_s();
  for (int i = 0; i <= options.connections; i++) session_send(&client.sessions[i]);
  while (client.in_flight || connecting) client_wait();
}

static void connect_sessions(session_t *sessions, int count) {
  may_reconnect = true;
  for (int i = 0; i < count; i++) {
    while (connecting == CONNECTING_MAX) client_wait();
    session_open(&sessions[i]);
  }
  client_drain();
  may_reconnect = false;
}

void client_start(void) {
  epoll = epoll_create1(0);
  client.sessions = calloc(options.connections + 1, sizeof(session_t));
  if (epoll < 0 || !client.sessions) err(1, "cannot start");
  for (int i = 0; i <= options.connections; i++) client.sessions[i].index = i;
  client.control = &client.sessions[options.connections];
  next_visit_s = now_s();
  connect_sessions(client.control, 1);
}

void client_connect_all(void) { connect_sessions(client.sessions, options.connections); }

void client_stop(void) {
  client.on_connected = NULL;
  client.on_reply = NULL;
  client_drain();
  for (int i = 0; i <= options.connections; i++)
    if (client.sessions[i].state == READY) session_close(&client.sessions[i]);
  client_drain();
}
