/* A service that registers itself, discovers its peers and campaigns for leadership from a libuv
 * event loop. It survives failed servers, session expiry and certificate renewal.
 *
 *   cc libuv_service.c $(pkg-config --cflags --libs zkclient libuv)
 *   ./a.out localhost:2181 web1:80 [ca.pem client.crt client.key]
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>
#include <zkclient.h>

#define ROOT "/examples/service"

/* All listeners run inside zkc_process, so they need no mutex. */
static const char *name;
static zkc_client_t *client;
static zkc_cache_t *cache;
static zkc_contender_t *contender;
static uv_timer_t timer;

static void fail(const char *reason) {
  fprintf(stderr, "service: %s\n", reason);
  exit(1);
}

static void check(int32_t code) {
  if (code != ZKC_OK) fail(zkc_last_error());
}

static void print_log(int32_t level, const char *module, const char *line, void *data) {
  fprintf(stderr, "%s\n", line);
}

static void exit_if_failed(const zkc_status_t *status, void *data) {
  if (status->state == ZKC_FAILED) fail(status->message);
}

static void print_peers(int32_t kind, const char *path, void *data) {
  zkc_result_t *leader = NULL, *peers = NULL;
  if (zkc_cache_leader(cache, ROOT "/election", &leader) == ZKC_OK &&
      zkc_cache_get(cache, ROOT "/peers", &peers) == ZKC_OK) {
    size_t length;
    const char *leader_name = zkc_result_data(leader, &length);
    printf("leader: %.*s, peers:", (int)length, leader_name);
    for (size_t i = 0; i < zkc_result_count(peers); i++) printf(" %s", zkc_result_string(peers, i));
    printf("\n");
  }
  zkc_result_free(leader);
  zkc_result_free(peers);
}

static void on_written(const zkc_result_t *result, void *data) {
  const int is_committed = zkc_result_code(result) == ZKC_OK;
  printf("write: %s\n", is_committed ? "committed" : zkc_result_message(result));
}

/* The check makes the server reject the write if this instance no longer leads. */
static void write_as_leader(const zkc_status_t *held) {
  const zkc_op_t ops[] = {
      {.op = ZKC_OP_CHECK, .version = -1, .path = held->path},
      {.op = ZKC_OP_SET, .version = -1, .path = ROOT, .data = name, .length = strlen(name)},
  };
  zkc_call_t call;
  zkc_call_init(&call, sizeof call);
  call.completion = on_written;
  check(zkc_multi(client, ops, 2, &call, NULL));
}

static void on_leadership(const zkc_status_t *status, void *data) {
  if (status->state == ZKC_HELD) {
    printf("leading in term %lld\n", (long long)status->token);
    write_as_leader(status);
  } else {
    /* Stop the leader's work here. */
    puts("not leading");
  }
  if (status->state == ZKC_LOST) {
    fprintf(stderr, "rejoining: %s\n", status->message);
    check(zkc_contender_rejoin(contender));
  }
}

/* Drives the client, whenever its descriptor is readable or its timeout has passed. */
static void process(uv_timer_t *handle) {
  int64_t wait_ms;
  check(zkc_process(client, 0));
  check(zkc_wait_ms(client, &wait_ms));
  uv_timer_stop(handle);
  /* A timer that restarts itself with a timeout of 0 can starve the rest of the loop. */
  if (wait_ms >= 0) uv_timer_start(handle, process, wait_ms > 0 ? wait_ms : 1, 0);
}

static void on_readable(uv_poll_t *handle, int status, int events) { process(&timer); }
static void close_handle(uv_handle_t *handle, void *data) { uv_close(handle, NULL); }
static void on_signal(uv_signal_t *handle, int number) {
  uv_walk(handle->loop, close_handle, NULL);
}

static void run_until_signal(uv_loop_t *loop) {
  int32_t fd;
  uv_poll_t readable;
  uv_signal_t terminate, interrupt;
  check(zkc_fd(client, &fd));
  if (uv_timer_init(loop, &timer) || uv_timer_start(&timer, process, 0, 0) ||
      uv_poll_init(loop, &readable, fd) || uv_poll_start(&readable, UV_READABLE, on_readable) ||
      uv_signal_init(loop, &terminate) || uv_signal_start(&terminate, on_signal, SIGTERM) ||
      uv_signal_init(loop, &interrupt) || uv_signal_start(&interrupt, on_signal, SIGINT)) {
    fail("cannot set up the event loop");
  }
  uv_run(loop, UV_RUN_DEFAULT);
  uv_loop_close(loop);
}

int main(int argc, char **argv) {
  if (argc != 3 && argc != 6) fail("expected SERVERS NAME [CA CERT KEY]");
  name = argv[2];
  char path[512];
  if (snprintf(path, sizeof path, ROOT "/peers/%s", name) >= (int)sizeof path) {
    fail("the name is too long");
  }
  setvbuf(stdout, NULL, _IOLBF, 0);

  zkc_options_t options;
  zkc_options_init(&options, sizeof options);
  options.servers = argv[1];
  options.session_timeout_ms = 15000;
  options.flags = ZKC_OPEN_LOOP | ZKC_OPEN_RECREATE;
  if (argc == 6) {
    options.tls_ca = argv[3];
    options.tls_certificate = argv[4];
    options.tls_key = argv[5];
    /* Only this certificate's subject gets access, so all instances must use the same subject. */
    static const zkc_acl_t creator_only = {ZKC_PERM_ALL, "auth", ""};
    options.default_acl = &creator_only;
    options.default_acl_count = 1;
  }
  check(zkc_set_log(ZKC_LOG_INFO, print_log, NULL, NULL));
  check(zkc_open(&options, &client));

  zkc_registration_t *registration;
  check(zkc_registration_open(client, path, NULL, 0, &registration));
  check(zkc_registration_on_change(registration, exit_if_failed, NULL, NULL));
  check(zkc_cache_start(client, ROOT, print_peers, exit_if_failed, NULL, NULL, &cache));
  check(zkc_contender_open(client, ROOT "/election", ZKC_LOCK_EXCLUSIVE, 0, name, strlen(name),
                           &contender));
  check(zkc_contender_on_change(contender, on_leadership, NULL, NULL));

  run_until_signal(uv_default_loop());

  zkc_contender_free(contender);
  zkc_cache_free(cache);
  zkc_registration_free(registration);
  /* This ends the session, so another instance takes over at once. */
  zkc_close(client);
  puts("done");
  return 0;
}
