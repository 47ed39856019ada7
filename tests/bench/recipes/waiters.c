/* Prints the threads, resident memory and time that waiting contenders with a listener need.
 * Another process holds the locks, so that its memory is not counted.
 *
 *   waiters SERVER CONTENDERS LOCKS
 */
#include "common.h"

#include <signal.h>
#include <sys/prctl.h>

/* Returns a number from /proc/self/status. */
static long process_status(const char *field) {
  char line[256];
  long value = -1;
  FILE *status = fopen("/proc/self/status", "r");
  CHECK(status != NULL);
  while (fgets(line, sizeof line, status)) {
    if (strncmp(line, field, strlen(field)) == 0) value = atol(line + strlen(field));
  }
  fclose(status);
  CHECK(value >= 0);
  return value;
}

static zkc_contender_t *contend(zkc_client_t *client, int lock) {
  char path[64];
  zkc_contender_t *contender;
  snprintf(path, sizeof path, "/waiters/%d", lock);
  OK(zkc_contender_open(client, path, ZKC_LOCK_EXCLUSIVE, 0, NULL, 0, &contender));
  return contender;
}

/* Waits until all contenders have set their watches, and `znodes` exist below /waiters. */
static void wait_until_queued(zkc_client_t *client, int64_t znodes) {
  int64_t created = 0;
  while (created < znodes || zkc_outstanding(client) > 0) {
    usleep(10000);
    if (zkc_outstanding(client) > 0) continue;
    zkc_result_t *result;
    OK(zkc_all_children_number(client, "/waiters", NULL, &result));
    created = zkc_result_number(result);
    zkc_result_free(result);
  }
}

static void check_not_lost(const zkc_status_t *status, void *data) {
  (void)data;
  OK(status->code);
}

static void check_waiting(const zkc_status_t *status, void *data) {
  check_not_lost(status, data);
  CHECK(status->state == ZKC_WAITING);
}

/* Starts a process that holds the locks until this process exits. */
static void start_holder(const char *server, int locks) {
  int ready[2];
  char byte;
  CHECK(pipe(ready) == 0);
  if (fork() == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    zkc_client_t *client = connect_to(server);
    OK(zkc_create_all(client, "/waiters"));
    for (int lock = 0; lock < locks; lock++) {
      OK(zkc_contender_on_change(contend(client, lock), check_not_lost, NULL, NULL));
    }
    wait_until_queued(client, 2 * locks);
    CHECK(write(ready[1], "", 1) == 1);
    for (;;) pause();
  }
  close(ready[1]);
  CHECK(read(ready[0], &byte, 1) == 1);
}

int main(int argc, char **argv) {
  CHECK(argc == 4);
  const int contenders = atoi(argv[2]);
  const int locks = atoi(argv[3]);
  CHECK(contenders > 0 && locks > 0);
  start_holder(argv[1], locks);
  zkc_client_t *client = connect_to(argv[1]);

  /* The first contender loads the library's code and starts the callback thread that all handles
   * share, so it is not counted. */
  OK(zkc_contender_on_change(contend(client, 0), check_waiting, NULL, NULL));
  wait_until_queued(client, 2 * locks + 1);

  const long threads = process_status("Threads:");
  const long resident_kib = process_status("VmRSS:");
  const double started_s = now_s();
  for (int i = 0; i < contenders; i++) {
    OK(zkc_contender_on_change(contend(client, i % locks), check_waiting, NULL, NULL));
  }
  wait_until_queued(client, 2 * locks + 1 + contenders);
  printf("contenders=%d locks=%d added_threads=%ld resident_bytes_each=%ld peak_bytes_each=%ld "
         "seconds=%.2f\n",
         contenders, locks, process_status("Threads:") - threads,
         (process_status("VmRSS:") - resident_kib) * 1024 / contenders,
         (process_status("VmHWM:") - resident_kib) * 1024 / contenders, now_s() - started_s);
  return 0;
}
