/* Many pipelined sessions on one thread. A lost connection or a stalled server ends the process. */
#pragma once
#include "replies.h"

typedef struct {
  stream_t stream; /* It is first, because the events of epoll point to it. */
  enum { CLOSED, CONNECTING, READY } state;
  int index, in_flight;
  int32_t xid, xid_at_last_visit;
  buffer_t requests; /* A request_t for each request in flight, the oldest first. */
  double opened_s;
} session_t;

typedef struct {
  /* The sessions of -c, then the control session, which prepares znodes and triggers watches. */
  session_t *sessions, *control;
  int in_flight, events;
  /* The time of the last receive or wake-up. The latency of a new request counts from it. */
  double time_s;
  double last_event_s;
  /* Both are optional, and may add requests to the session. */
  void (*on_connected)(session_t *session);
  void (*on_reply)(session_t *session, const request_t *request);
} client_t;

extern client_t client;

/* Connects the control session. It waits for a server that is still starting. */
void client_start(void);
void client_connect_all(void);
/* Handles what arrives, or returns after `timeout_s`. */
void client_poll(double timeout_s);
/* Polls once for something that the server owes. */
void client_wait(void);
/* Sends all requests, and waits for their replies. */
void client_drain(void);
void client_stop(void);

void session_open(session_t *session);
void session_send(session_t *session);
/* Begins the frame of a request. The caller adds the body, and calls `frame_end`. */
buffer_t *session_request(session_t *session, int op, uint32_t expected);
void session_close(session_t *session);
