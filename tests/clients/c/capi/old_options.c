/* A program whose options have the size of 0.1.1 keeps that release's rules for callbacks, even
 * beside a handle that follows today's rules. */
#define _POSIX_C_SOURCE 200809L
#include "common.h"

#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

static sem_t entered, resumed, dropped;
static sigset_t callback_mask;

static void record_mask(const zkc_result_t *result, void *data) {
  (void)data;
  OK(zkc_result_code(result));
  CHECK(pthread_sigmask(SIG_BLOCK, NULL, &callback_mask) == 0);
  sem_post(&entered);
}

static int callback_blocks(zkc_client_t *client, int number) {
  zkc_call_t call;
  OK(zkc_call_init(&call, sizeof call));
  call.completion = record_mask;
  OK(zkc_sync(client, "/", &call, NULL));
  sem_wait(&entered);
  return sigismember(&callback_mask, number);
}

static void wait_in_listener(int32_t kind, const char *path, void *data) {
  (void)kind, (void)path, (void)data;
  sem_post(&entered);
  sem_wait(&resumed);
}

static void on_drop(void *data) { sem_post(data); }

int main(int argc, char **argv) {
  CHECK(argc == 2);
  alarm(60);
  sem_init(&entered, 0, 0);
  sem_init(&resumed, 0, 0);
  sem_init(&dropped, 0, 0);
  sigset_t own_mask;
  sigemptyset(&own_mask);
  sigaddset(&own_mask, SIGUSR1);
  CHECK(pthread_sigmask(SIG_SETMASK, &own_mask, NULL) == 0);

  zkc_options_t options;
  OK(zkc_options_init(&options, offsetof(zkc_options_t, default_acl)));
  options.servers = argv[1];
  zkc_client_t *old = NULL;
  OK(zkc_connect(&options, &old));
  zkc_client_t *current = connect_to(argv[1]);
  CHECK(!callback_blocks(old, SIGTERM) && callback_blocks(old, SIGUSR1));
  CHECK(callback_blocks(current, SIGTERM));

  zkc_cache_t *cache = NULL;
  OK(zkc_cache_open(old, "/missing", wait_in_listener, &dropped, on_drop, &cache));
  sem_wait(&entered);
  zkc_cache_free(cache);
  CHECK(sem_trywait(&dropped) != 0); /* The running listener still needs its user data. */
  sem_post(&resumed);
  sem_wait(&dropped);

  OK(zkc_close(old));
  OK(zkc_close(current));
  puts("done");
  return 0;
}
