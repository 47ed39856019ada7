/* The load generator. It speaks the wire protocol itself, because a client library is slower than
 * the server. It prints name=value pairs, which count only if it exits with status 0. */
#include <err.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "dataset.h"
#include "measure.h"
#include "options.h"
#include "requests.h"

enum { FANOUTS = 50, WATCHES_IN_FLIGHT = 500 };

/* Adds the next request of the mode to a session. */
static void (*issue)(session_t *session);
static uint64_t random_state;
static int keys_used;
static FILE *latency_file;
/* The znode below which this run creates its own. */
static char scratch[ROOT_BYTES_MAX + 32];
static char path[PATH_BYTES_MAX];

static uint32_t random_key(void) { return random_below(&random_state, options.keys); }

static uint32_t unused_key(void) { return keys_used++; }

static const char *path_of(uint32_t key) { return key_path(path, options.root, key); }

static void issue_get(session_t *session) {
  uint32_t key = random_key();
  request_read(session, OP_GET, path_of(key), options.watch, key);
}

static void issue_exists(session_t *session) {
  request_read(session, OP_EXISTS, path_of(random_key()), options.watch, 0);
}

static void issue_children(session_t *session) {
  request_read(session, OP_CHILDREN2, options.root, false, options.keys);
}

static void issue_set(session_t *session) {
  uint32_t key = random_key();
  request_set(session, path_of(key), key);
}

static void issue_mixed(session_t *session) {
  if (random_below(&random_state, UINT32_MAX) < options.read_share * UINT32_MAX) issue_get(session);
  else issue_set(session);
}

static void issue_multi(session_t *session) {
  request_multi(session, OP_SET, options.batch, random_key);
}

/* Without a warm-up, -n is the exact number of znodes to create, whatever the server's speed. */
static bool has_created_all(void) {
  return options.count && !options.warmup_s && keys_used == options.count;
}

static void issue_create(session_t *session) {
  if (has_created_all()) return;
  uint32_t key = unused_key();
  request_create(session, key_path(path, scratch, key), key, PERSISTENT);
}

static void issue_sequential(session_t *session) {
  if (has_created_all()) return;
  uint32_t key = unused_key();
  strcpy(strrchr(key_path(path, scratch, key), '/'), "/q-");
  request_create(session, path, key, SEQUENTIAL);
}

/* Creates a znode and deletes it, in turns. */
static void issue_ephemeral(session_t *session) {
  snprintf(path, sizeof path, "%s/e%d-%d", scratch, session->index, session->xid / 2);
  if (session->xid % 2 == 0) request_create(session, path, 0, EPHEMERAL);
  else request_delete(session, path);
}

static void issue_churn(session_t *session) {
  issue_ephemeral(session);
  session_close(session);
}

static void issue_load(session_t *session) {
  int count = MIN(options.batch, options.keys - keys_used);
  if (count) request_multi(session, OP_CREATE, count, unused_key);
}

static void issue_watch(session_t *session) {
  if (keys_used < options.keys) request_read(session, OP_EXISTS, path_of(unused_key()), true, 0);
}

static void issue_trigger(session_t *session) {
  if (keys_used == options.keys) return;
  uint32_t key = unused_key();
  request_set(session, path_of(key), key);
}

static void create_parents(const char *root, int count) {
  request_create(client.control, root, 0, PERSISTENT);
  for (int i = 0; i < count; i++) {
    *strrchr(key_path(path, root, i), '/') = '\0';
    request_create(client.control, path, 0, PERSISTENT);
  }
  client_drain();
}

static void record(session_t *session, const request_t *request) {
  (void)session;
  measure_operations(request->op == OP_MULTI ? request->expected : 1);
  if (issue == issue_mixed && request->op != OP_GET) return;
  double latency_s = client.time_s - request->began_s;
  measure_latency(latency_s);
  if (latency_file) fprintf(latency_file, "%.6f %.6f\n", request->began_s, latency_s);
}

static void record_and_issue(session_t *session, const request_t *request) {
  record(session, request);
  issue(session);
}

static void record_and_reopen(session_t *session, const request_t *request) {
  if (request->op != OP_CLOSE) return;
  measure_operations(1);
  measure_latency(client.time_s - session->opened_s);
  session_open(session);
}

/* In a closed loop, each reply causes the next request. */
static void start_closed_loop(session_t *sessions, int count, int depth) {
  client.on_reply = record_and_issue;
  for (int i = 0; i < count; i++) {
    client.time_s = now_s();
    for (int j = 0; j < depth; j++) issue(&sessions[i]);
    session_send(&sessions[i]);
  }
}

/* In an open loop, a latency counts from when the request was due, so a stall hides nothing. */
static void step_open_loop(void) {
  static double due_s;
  static uint64_t sent;
  double time_s = now_s();
  if (!sent) due_s = time_s;
  for (; due_s <= time_s; due_s += 1 / options.rate) {
    session_t *session = &client.sessions[sent++ % options.connections];
    client.time_s = due_s;
    issue(session);
    session_send(session);
  }
  client_poll(due_s - now_s());
}

/* Warms up, then measures for the duration, and at least until one operation has ended. */
static void measure_steps(void (*step)(void)) {
  if (options.warmup_s)
    for (double end_s = now_s() + options.warmup_s; client.time_s < end_s;) step();
  measure_begin();
  for (double end_s = now_s() + options.duration_s; client.time_s < end_s;) {
    step();
    if (options.count && measured_operations() >= (uint64_t)options.count) break;
  }
  while (!measured_operations()) client_wait();
  measure_print();
}

static void run_timed(void) {
  client_connect_all();
  if (options.rate > 0) {
    client.on_reply = record;
    measure_steps(step_open_loop);
  } else {
    start_closed_loop(client.sessions, options.connections, options.depth);
    measure_steps(client_wait);
  }
}

static void run_creating(void) {
  create_parents(scratch, options.parents);
  run_timed();
}

static void run_load(void) {
  create_parents(options.root, options.parents);
  client_connect_all();
  measure_begin();
  start_closed_loop(client.sessions, options.connections, options.depth);
  client_drain();
  measure_print();
}

static void run_churn(void) {
  create_parents(scratch, 0);
  client.on_connected = issue;
  client.on_reply = record_and_reopen;
  for (int i = 0; i < options.connections; i++) session_open(&client.sessions[i]);
  measure_steps(client_wait);
}

static void await_events(int count) {
  while (client.events < count || client.in_flight) client_wait();
  if (client.events != count) errx(1, "%d watches caused %d events", count, client.events);
  client.events = 0;
}

/* An operation is an event; a latency lasts from the write to its last event. */
static void run_fanout(void) {
  create_parents(scratch, 0);
  client_connect_all();
  measure_begin();
  double end_s = now_s() + options.duration_s;
  for (int left = options.count ? options.count : FANOUTS; left > 0; left--) {
    for (int i = 0; i < options.connections; i++)
      request_read(&client.sessions[i], OP_EXISTS, scratch, true, 0);
    client_drain();
    request_set(client.control, scratch, left);
    double began_s = now_s();
    session_send(client.control);
    await_events(options.connections);
    measure_operations(options.connections);
    measure_latency(client.last_event_s - began_s);
    if (client.time_s >= end_s) break;
  }
  measure_print();
}

static void run_watches(void) {
  int depth = options.depth > 1 ? options.depth : WATCHES_IN_FLIGHT;
  client_connect_all();
  measure_begin();
  double began_s = now_s();
  start_closed_loop(client.sessions, options.connections, howmany(depth, options.connections));
  client_drain();
  printf("set_per_s=%.1f ", options.keys / (now_s() - began_s));

  began_s = now_s();
  keys_used = 0;
  issue = issue_trigger;
  start_closed_loop(client.control, 1, depth);
  await_events(options.keys);
  printf("triggered_per_s=%.1f ", options.keys / (now_s() - began_s));
  measure_print();
}

/* An operation is a connect. Memory is read after the sessions have been idle for the duration. */
static void run_sessions(void) {
  double before_kib = servers_resident_kib();
  measure_begin();
  client_connect_all();
  measure_operations(options.connections);
  measure_print();
  for (double end_s = now_s() + options.duration_s; client.time_s < end_s;) client_poll(0.005);
  printf("session_kib=%.3f\n", (servers_resident_kib() - before_kib) / options.connections);
}

static const struct {
  const char *name;
  void (*run)(void);
  void (*issue)(session_t *session);
} MODES[] = {
    {"get", run_timed, issue_get},
    {"exists", run_timed, issue_exists},
    {"children", run_timed, issue_children},
    {"set", run_timed, issue_set},
    {"mixed", run_timed, issue_mixed},
    {"multi", run_timed, issue_multi},
    {"create", run_creating, issue_create},
    {"createseq", run_creating, issue_sequential},
    {"eph", run_creating, issue_ephemeral},
    {"load", run_load, issue_load},
    {"churn", run_churn, issue_churn},
    {"fanout", run_fanout, NULL},
    {"watchmany", run_watches, issue_watch},
    {"sessions", run_sessions, NULL},
};

int main(int argc, char **argv) {
  options_parse(argc, argv);
  random_state = options.seed;
  if (options.latency_file && !(latency_file = fopen(options.latency_file, "w")))
    err(1, "%s", options.latency_file);
  snprintf(scratch, sizeof scratch, "%s/x%lld", options.root, (long long)(now_s() * 1e6));
  for (size_t i = 0; i < sizeof MODES / sizeof *MODES; i++) {
    if (strcmp(options.mode, MODES[i].name) != 0) continue;
    issue = MODES[i].issue;
    client_start();
    MODES[i].run();
    client_stop();
    if (latency_file && fclose(latency_file)) err(1, "%s", options.latency_file);
    puts("errs=0"); /* Any error would have ended the process. */
    return 0;
  }
  errx(2, "-m %s: no such mode; see tests/bench/README.md", options.mode);
}
