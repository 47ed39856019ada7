/* A fork with an open handle: the child is refused and may open its own, the parent goes on. */
#define _POSIX_C_SOURCE 200809L
#include "common.h"

#include <pthread.h>
#include <sys/wait.h>
#include <unistd.h>

static zkc_client_t *client;

/* This handler is registered before the library's, so it runs first in the child. */
static void in_child(void) { CODE(ZKC_API_ERROR, zkc_close(client)); }

/* Takes a lock in a new child, and returns the name of the lock's znode. */
static void lock_in_child(const char *servers, const char *path, char name[128]) {
  int ends[2], status = 1;
  CHECK(pipe(ends) == 0);
  pid_t child = fork();
  if (child == 0) {
    zkc_client_t *own = connect_to(servers);
    zkc_held_t *held = NULL;
    zkc_result_t *children = NULL;
    OK(zkc_lock(own, path, -1, &held));
    OK(zkc_children(own, path, NULL, &children));
    _exit(dprintf(ends[1], "%s", zkc_result_string(children, 0)) <= 0);
  }
  CHECK(waitpid(child, &status, 0) == child && status == 0);
  CHECK(read(ends[0], name, 127) > 0);
}

/* A child can free the recipes that it has inherited, but never owns or deletes their znodes. */
static void check_inherited_recipes(void) {
  zkc_held_t *held = NULL;
  zkc_contender_t *contender = NULL, *another = NULL;
  zkc_registration_t *registration = NULL;
  zkc_cache_t *cache = NULL;
  OK(zkc_lock(client, "/held", -1, &held));
  OK(zkc_contender_open(client, "/contender", ZKC_LOCK_EXCLUSIVE, 0, NULL, 0, &contender));
  OK(zkc_registration_open(client, "/instance", NULL, 0, &registration));
  OK(zkc_cache_start(client, "/contender", NULL, NULL, NULL, NULL, &cache));
  OK(zkc_cache_wait(cache, -1));
  while (zkc_contender_state(contender) == ZKC_WAITING ||
         zkc_registration_state(registration) == ZKC_SUSPECT) {
    OK(zkc_sync(client, "/", NULL, NULL));
  }
  zkc_result_t *leader = NULL;
  while (zkc_cache_leader(cache, "/contender", &leader) == ZKC_NOTHING) {
    OK(zkc_sync(client, "/", NULL, NULL));
  }
  zkc_result_free(leader);

  pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    CHECK(zkc_held_state(held) == ZKC_LOST);
    CHECK(zkc_contender_state(contender) == ZKC_LOST);
    CHECK(zkc_registration_state(registration) == ZKC_FAILED);
    CODE(ZKC_API_ERROR, zkc_cache_wait(cache, 0));
    CODE(ZKC_NOTHING, zkc_cache_leader(cache, "/contender", &leader));
    CODE(ZKC_API_ERROR, zkc_contender_open(client, "/a", ZKC_LOCK_EXCLUSIVE, 0, NULL, 0, &another));
    CODE(ZKC_API_ERROR, zkc_contender_rejoin(contender));
    CODE(ZKC_API_ERROR, zkc_contender_on_change(contender, NULL, NULL, NULL));
    CODE(ZKC_API_ERROR, zkc_registration_set_data(registration, "x", 1));
    CODE(ZKC_API_ERROR, zkc_contender_release(contender));
    zkc_registration_free(registration);
    zkc_held_free(held);
    zkc_cache_free(cache);
    _exit(0);
  }
  int status = 1;
  CHECK(waitpid(child, &status, 0) == child && status == 0);
  OK(zkc_exists(client, zkc_held_path(held), NULL, NULL));
  OK(zkc_exists(client, "/instance", NULL, NULL));
  CHECK(zkc_contender_state(contender) == ZKC_HELD);
  zkc_cache_free(cache);
  OK(zkc_registration_close(registration));
  OK(zkc_contender_release(contender));
  OK(zkc_release(held));
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  CHECK(pthread_atfork(NULL, NULL, in_child) == 0);
  client = connect_to(argv[1]);
  OK(zkc_create(client, "/parent", NULL, 0, NULL, 0, ZKC_EPHEMERAL, 0, NULL, NULL));
  fflush(NULL);
  pid_t child = fork();
  CHECK(child >= 0);
  if (child == 0) {
    CODE(ZKC_API_ERROR, zkc_sync(client, "/", NULL, NULL));
    CODE(ZKC_API_ERROR, zkc_close(client));
    zkc_client_t *own = connect_to(argv[1]);
    CHECK(own != client);
    CODE(ZKC_API_ERROR, zkc_close(client));
    OK(zkc_exists(own, "/parent", NULL, NULL));
    OK(zkc_close(own));
    _exit(0);
  }
  int status = 1;
  CHECK(waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 0);

  /* Siblings must not generate the same lock ID. */
  char first[128] = "", second[128] = "";
  lock_in_child(argv[1], "/first", first);
  lock_in_child(argv[1], "/second", second);
  CHECK(strcmp(first, second) != 0);
  check_inherited_recipes();

  OK(zkc_exists(client, "/parent", NULL, NULL));
  OK(zkc_close(client));
  puts("done");
  return 0;
}
