/* A program that blocks a signal after connecting receives it, and no library thread does. */
#define _POSIX_C_SOURCE 200809L
#include "common.h"

#include <semaphore.h>
#include <signal.h>
#include <unistd.h>

static int is_blocked(int number) {
  sigset_t mask;
  CHECK(pthread_sigmask(SIG_BLOCK, NULL, &mask) == 0);
  return sigismember(&mask, number);
}

static void on_reply(const zkc_result_t *result, void *replied) {
  OK(zkc_result_code(result));
  CHECK(is_blocked(SIGTERM) && is_blocked(SIGRTMIN) && !is_blocked(SIGSEGV));
  sem_post(replied);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  zkc_client_t *client = connect_to(argv[1]);
  CHECK(!is_blocked(SIGTERM));

  sem_t replied;
  sem_init(&replied, 0, 0);
  zkc_call_t call;
  OK(zkc_call_init(&call, sizeof call));
  call.completion = on_reply;
  call.user_data = &replied;
  OK(zkc_sync(client, "/", &call, NULL));
  sem_wait(&replied);

  sigset_t expected;
  int received = 0;
  sigemptyset(&expected);
  sigaddset(&expected, SIGTERM);
  CHECK(pthread_sigmask(SIG_BLOCK, &expected, NULL) == 0 && kill(getpid(), SIGTERM) == 0);
  CHECK(sigwait(&expected, &received) == 0 && received == SIGTERM);
  OK(zkc_close(client));
  puts("done");
  return 0;
}
