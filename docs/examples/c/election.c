/* Leader election: candidates lead one at a time, and rejoin after a session expiry.
 *
 *   cc election.c $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181 my-name
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zkclient.h>

static void check(int32_t code) {
  if (code == ZKC_OK) return;
  fprintf(stderr, "election: %s\n", zkc_last_error());
  exit(1);
}

/* This listener runs on the library's callback thread. */
static void on_leadership(const zkc_status_t *status, void *contender) {
  if (status->state == ZKC_HELD) {
    printf("leading in term %lld\n", (long long)status->token);
  } else {
    /* Stop the leader's work here. */
    puts("not leading");
  }
  if (status->state == ZKC_LOST) {
    fprintf(stderr, "rejoining: %s\n", status->message);
    check(zkc_contender_rejoin(contender));
  }
}

int main(int argc, char **argv) {
  const char *name = argc > 2 ? argv[2] : "one";
  zkc_options_t options;
  zkc_client_t *client;
  zkc_contender_t *contender;

  setvbuf(stdout, NULL, _IOLBF, 0);
  zkc_options_init(&options, sizeof options);
  options.servers = argc > 1 ? argv[1] : "localhost:2181";
  options.flags = ZKC_OPEN_RECREATE;
  check(zkc_connect(&options, &client));
  puts("press Enter to stop");
  check(zkc_contender_open(client, "/examples/election", ZKC_LOCK_EXCLUSIVE, 0, name, strlen(name),
                           &contender));
  check(zkc_contender_on_change(contender, on_leadership, contender, NULL));

  getchar();
  zkc_contender_free(contender);
  zkc_close(client);
  puts("done");
  return 0;
}
