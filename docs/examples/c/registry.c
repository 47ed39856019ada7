/* A service registry: each instance sees the others, and is listed again after a session expiry.
 *
 *   cc registry.c $(pkg-config --cflags --libs zkclient) && ./a.out localhost:2181 10.0.0.7:80
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zkclient.h>

#define REGISTRY "/examples/registry"

static void check(int32_t code) {
  if (code == ZKC_OK) return;
  fprintf(stderr, "registry: %s\n", zkc_last_error());
  exit(1);
}

/* Both listeners run on the library's callback thread. */
static void print_status(const zkc_status_t *status, void *data) {
  (void)data;
  if (status->state == ZKC_REGISTERED) puts("registered");
  if (status->state == ZKC_CONFLICT) puts("waiting for another instance with this address");
  if (status->state == ZKC_FAILED) fprintf(stderr, "registry: %s\n", status->message);
}

static void print_instance(int32_t kind, const char *path, void *data) {
  (void)data;
  if (kind == ZKC_EVENT_SESSION || strcmp(path, REGISTRY) == 0) return;
  printf("%s is %s\n", path, kind == ZKC_EVENT_DELETED ? "down" : "up");
}

int main(int argc, char **argv) {
  char path[512];
  zkc_options_t options;
  zkc_client_t *client;
  zkc_registration_t *registration;
  zkc_cache_t *instances;

  setvbuf(stdout, NULL, _IOLBF, 0);
  snprintf(path, sizeof path, REGISTRY "/%s", argc > 2 ? argv[2] : "127.0.0.1:8080");
  zkc_options_init(&options, sizeof options);
  options.servers = argc > 1 ? argv[1] : "localhost:2181";
  options.flags = ZKC_OPEN_RECREATE;
  check(zkc_connect(&options, &client));
  puts("press Enter to stop");
  check(zkc_registration_open(client, path, NULL, 0, &registration));
  check(zkc_registration_on_change(registration, print_status, NULL, NULL));
  check(zkc_cache_start(client, REGISTRY, print_instance, print_status, NULL, NULL, &instances));

  getchar();
  zkc_cache_free(instances);
  zkc_registration_free(registration);
  zkc_close(client);
  puts("done");
  return 0;
}
