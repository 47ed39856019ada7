/* A lock with its fencing token: run it twice at once and see one wait for the other.
 *
 *   cc lock.c $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181
 */
#include <stdio.h>
#include <zkclient.h>

int main(int argc, char **argv) {
  zkc_options_t options;
  zkc_client_t *client = NULL;
  zkc_held_t *held = NULL;
  int code;

  zkc_options_init(&options, sizeof options);
  options.servers = argc > 1 ? argv[1] : "localhost:2181";
  if ((code = zkc_connect(&options, &client)) != ZKC_OK) {
    fprintf(stderr, "%s\n", zkc_last_error());
    return 1;
  }
  code = zkc_create_all(client, "/examples/report");
  if (code == ZKC_OK) code = zkc_lock(client, "/examples/lock", 30000, &held);
  if (code == ZKC_OK) {
    /* Give the token to the resource with each request: it refuses a smaller one. */
    printf("held, token %lld\n", (long long)zkc_held_token(held));
    /* The check makes the server reject the write if the lock has been lost. */
    const zkc_op_t ops[] = {
        {.op = ZKC_OP_CHECK, .version = -1, .path = zkc_held_path(held)},
        {.op = ZKC_OP_SET, .version = -1, .path = "/examples/report", .data = "ready", .length = 5},
    };
    code = zkc_multi(client, ops, 2, NULL, NULL);
    if (code != ZKC_OK) fprintf(stderr, "write: %s\n", zkc_last_error());
    zkc_held_free(held);
  } else {
    fprintf(stderr, "no lock: %s\n", zkc_last_error());
  }
  zkc_close(client);
  if (code == ZKC_OK) puts("done");
  return code != ZKC_OK;
}
