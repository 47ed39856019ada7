/* Acquires a lock and holds it until Enter is pressed. It uses only functions of the previous release.
 *
 *   lock_holder SERVERS PATH lock|read|write|semaphore|election
 */
#include "../c/capi/common.h"

static int32_t acquire(zkc_client_t *client, const char *path, const char *kind, int64_t wait_ms,
                       zkc_held_t **held) {
  if (strcmp(kind, "read") == 0) return zkc_read_lock(client, path, wait_ms, held);
  if (strcmp(kind, "write") == 0) return zkc_write_lock(client, path, wait_ms, held);
  if (strcmp(kind, "semaphore") == 0) return zkc_semaphore(client, path, 1, wait_ms, held);
  if (strcmp(kind, "election") == 0) return zkc_elect(client, path, "name", 4, wait_ms, held);
  return zkc_lock(client, path, wait_ms, held);
}

int main(int argc, char **argv) {
  CHECK(argc == 4);
  setvbuf(stdout, NULL, _IOLBF, 0);
  zkc_client_t *client = connect_to(argv[1]);
  zkc_held_t *held = NULL;
  int32_t code = acquire(client, argv[2], argv[3], 0, &held);
  if (code == ZKC_NOTHING) {
    puts("busy");
    code = acquire(client, argv[2], argv[3], -1, &held);
  }
  OK(code);
  printf("held %lld\n", (long long)zkc_held_token(held));
  getchar();
  OK(zkc_release(held));
  OK(zkc_close(client));
  puts("done");
  return 0;
}
