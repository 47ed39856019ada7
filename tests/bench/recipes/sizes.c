/* Prints the client's CPU time for the operations of a queue and a cache of a given size.
 * The program uses only functions of release 0.4.0.
 *
 *   sizes SERVER ITEMS
 */
#include "common.h"

enum { BATCH = 100, CACHE_READS = 200 };

static double cpu_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
  return now.tv_sec * 1e6 + now.tv_nsec / 1e3;
}

static void add_items(zkc_client_t *client, int count) {
  zkc_op_t ops[BATCH];
  for (int i = 0; i < BATCH; i++) {
    ops[i] = (zkc_op_t){.op = ZKC_OP_CREATE, .path = "/bench/queue/entry-100-", .data = "job",
                        .length = 3, .mode = ZKC_PERSISTENT_SEQUENTIAL};
  }
  for (int i = 0; i < count; i += BATCH) OK(zkc_multi(client, ops, BATCH, NULL, NULL));
}

/* Consumes items for two seconds, and replaces each one so that the queue keeps its length. */
static double consume_us(zkc_client_t *client, int claims) {
  const double started_us = cpu_us(), end_s = now_s() + 2;
  int count = 0;
  for (; count == 0 || now_s() < end_s; count++) {
    zkc_result_t *item = NULL;
    zkc_claim_t *claim = NULL;
    if (claims) {
      OK(zkc_queue_claim(client, "/bench/queue", 0, &claim));
      OK(zkc_claim_done(claim));
    } else {
      OK(zkc_queue_take(client, "/bench/queue", 0, &item));
      zkc_result_free(item);
    }
    OK(zkc_queue_put(client, "/bench/queue", "job", 3, 100));
  }
  return (cpu_us() - started_us) / count;
}

int main(int argc, char **argv) {
  CHECK(argc == 3);
  const int items = atoi(argv[2]);
  zkc_client_t *client = connect_to(argv[1]);
  OK(zkc_create_all(client, "/bench/queue"));
  add_items(client, items);

  zkc_result_t *result = NULL;
  double started_us = cpu_us();
  OK(zkc_queue_take(client, "/bench/queue", 0, &result));
  zkc_result_free(result);
  printf("first take %.0f, ", cpu_us() - started_us);
  printf("take and put %.0f, ", consume_us(client, 0));
  printf("claim, done and put %.0f, ", consume_us(client, 1));

  zkc_cache_t *cache = NULL;
  started_us = cpu_us();
  OK(zkc_cache_open(client, "/bench", NULL, NULL, NULL, &cache));
  OK(zkc_cache_wait(cache, -1));
  printf("cache load per znode %.1f, ", (cpu_us() - started_us) / items);
  started_us = cpu_us();
  for (int i = 0; i < CACHE_READS; i++) {
    OK(zkc_cache_get(cache, "/bench", &result));
    zkc_result_free(result);
  }
  printf("read of the cache's root %.1f\n", (cpu_us() - started_us) / CACHE_READS);
  zkc_cache_free(cache);
  OK(zkc_close(client));
  return 0;
}
