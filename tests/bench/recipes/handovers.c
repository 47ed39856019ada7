/* Prints how often per second a lock is acquired and released. Each thread has its own session.
 * The program uses only functions of release 0.1.1.
 *
 *   handovers SERVER THREADS SECONDS
 */
#include "common.h"

#include <pthread.h>
#include <stdatomic.h>

enum { THREADS_MAX = 256 };

static atomic_long handovers;
static atomic_bool must_stop;

static void *contend(void *client) {
  while (!must_stop) {
    zkc_held_t *held;
    OK(zkc_lock(client, "/handovers", -1, &held));
    handovers++;
    OK(zkc_release(held));
  }
  OK(zkc_close(client));
  return NULL;
}

int main(int argc, char **argv) {
  CHECK(argc == 4);
  const int count = atoi(argv[2]);
  CHECK(count >= 1 && count <= THREADS_MAX);
  pthread_t threads[THREADS_MAX];
  for (int i = 0; i < count; i++) {
    CHECK(pthread_create(&threads[i], NULL, contend, connect_to(argv[1])) == 0);
  }
  while (handovers < 5 * count) usleep(1000);

  const long warmup = handovers;
  const double started_s = now_s();
  usleep(atof(argv[3]) * 1e6);
  while (handovers == warmup) usleep(1000);
  printf("%f\n", (handovers - warmup) / (now_s() - started_s));
  must_stop = 1;
  for (int i = 0; i < count; i++) pthread_join(threads[i], NULL);
  return 0;
}
