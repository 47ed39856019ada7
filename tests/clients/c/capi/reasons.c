/* The text of a failure names its reason. */
#include "common.h"

#include <pthread.h>

static void expect(const char *text, const char *words) {
  if (strstr(text, words) != NULL) return;
  fprintf(stderr, "\"%s\" does not contain \"%s\"\n", text, words);
  exit(1);
}

/* On a busy machine an attempt may not have got far enough, so the time limit grows. */
static void not_reached(const char *servers, const char *words) {
  zkc_options_t options = options_for(servers);
  zkc_client_t *client = NULL;
  for (uint64_t limit_ms = 50; limit_ms < 30000; limit_ms *= 2) {
    options.call_timeout_ms = limit_ms;
    CODE(ZKC_OPERATION_TIMEOUT, zkc_connect(&options, &client));
    if (strstr(zkc_last_error(), words) != NULL) break;
  }
  expect(zkc_last_error(), words);
  expect(zkc_last_error(), servers);
}

static void wrong_options(const char *server) {
  zkc_options_t options = options_for("127.0.0.1:abc");
  zkc_client_t *client = NULL;
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  expect(zkc_last_error(), "port");
  options.servers = server;
  options.tls_ca = "/no/such/ca.pem";
  CODE(ZKC_BAD_ARGUMENTS, zkc_connect(&options, &client));
  expect(zkc_last_error(), "/no/such/ca.pem cannot be read");
}

/* A handle that stays open has the reason too, and so have its calls. */
static void while_it_tries(const char *nobody) {
  zkc_options_t options = options_for(nobody);
  zkc_client_t *client = NULL;
  zkc_held_t *held = NULL;
  char text[512] = "", tiny[4];
  options.call_timeout_ms = 20;
  OK(zkc_open(&options, &client));
  for (int round = 0; round < 1500 && strstr(text, "refused") == NULL; round++) {
    CODE(ZKC_OPERATION_TIMEOUT, zkc_wait_connected(client, 20));
    OK(zkc_why_not_connected(client, text, sizeof text));
  }
  expect(text, "connection refused");
  OK(zkc_why_not_connected(client, tiny, sizeof tiny));
  CHECK(strcmp(tiny, "127") == 0);
  CODE(ZKC_BAD_ARGUMENTS, zkc_why_not_connected(client, tiny, 0));
  CODE(ZKC_BAD_ARGUMENTS, zkc_why_not_connected(client, NULL, 8));
  CHECK(strcmp(zkc_last_error(), zkc_strerror(ZKC_BAD_ARGUMENTS)) == 0);
  CODE(ZKC_OPERATION_TIMEOUT, zkc_get(client, "/", NULL, NULL));
  expect(zkc_last_error(), "connection refused");
  CODE(ZKC_OPERATION_TIMEOUT, zkc_lock(client, "/lock", 0, &held));
  OK(zkc_close(client));
  CHECK(zkc_state(client) == ZKC_STATE_CLOSED);
  expect(zkc_last_error(), "connection refused");
}

static void *in_another_thread(void *unused) {
  CHECK(zkc_last_error()[0] == 0);
  CODE(ZKC_BAD_ARGUMENTS, zkc_close(NULL));
  return unused;
}

static void connected(const char *server) {
  enum { LARGE = 1100000 };
  zkc_options_t options = options_for(server);
  zkc_client_t *client = NULL;
  zkc_result_t *result = NULL;
  pthread_t thread;
  char text[8] = "x", *large = calloc(1, LARGE);
  options.call_timeout_ms = (uint64_t)-1; /* in effect no limit, as the header has it */
  OK(zkc_connect(&options, &client));
  OK(zkc_why_not_connected(client, text, sizeof text));
  CHECK(text[0] == 0);
  CODE(ZKC_CONNECTION_LOSS, zkc_set(client, "/", large, LARGE, -1, NULL, &result));
  expect(zkc_result_message(result), "jute.maxbuffer");
  zkc_result_free(result);
  CHECK(pthread_create(&thread, NULL, in_another_thread, NULL) == 0);
  CHECK(pthread_join(thread, NULL) == 0);
  expect(zkc_last_error(), "jute.maxbuffer");
  /* A text that does not fit is cut. */
  memset(large, 'a', 5000);
  CODE(ZKC_BAD_ARGUMENTS, zkc_get(client, large, NULL, NULL));
  CHECK(strlen(zkc_last_error()) == 1023);
  free(large);
  OK(zkc_close(client));
}

static void failed_multi(const char *server) {
  const zkc_op_t ops[] = {{.op = ZKC_OP_CREATE, .path = "/first"},
                          {.op = ZKC_OP_CHECK, .path = "/first", .version = 7},
                          {.op = ZKC_OP_CREATE, .path = "/last"}};
  zkc_client_t *client = connect_to(server);
  zkc_result_t *result = NULL;
  CODE(ZKC_BAD_VERSION, zkc_multi(client, ops, 3, NULL, &result));
  expect(zkc_last_error(), "index 1 of the multi failed: check /first: bad version");
  expect(zkc_result_message(result), zkc_last_error());
  CHECK(zkc_result_path(zkc_result_item(result, 1)) == NULL);
  zkc_result_free(result);
  OK(zkc_close(client));
}

/* reasons SERVER NOBODY SILENT FOREIGN */
int main(int argc, char **argv) {
  CHECK(argc == 5);
  /* A label of a name has at most 63 bytes, so this fails without a question to a name server. */
  char unknown[80] = "";
  strcat(memset(unknown, 'x', 70), ":7");
  not_reached(unknown, "unknown host");
  not_reached(argv[2], "connection refused");
  not_reached(argv[3], "accepts the connection but does not answer");
  not_reached(argv[4], "not ZooKeeper's protocol");
  wrong_options(argv[1]);
  while_it_tries(argv[2]);
  connected(argv[1]);
  failed_multi(argv[1]);
  puts("done");
  return 0;
}
