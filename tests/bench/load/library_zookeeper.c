/* Connects zkload to libzookeeper_mt, which is either ZooKeeper's library or the drop-in. */
#define THREADED
#include <err.h>
#include <zookeeper/zookeeper.h>

#include "library.h"
#include "options.h"

static void check(int code) {
  if (code != ZOK) errx(1, "%s failed: %s", options.mode, zerror(code));
}

void *library_connect(void) {
  zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
  zhandle_t *handle = zookeeper_init(options.hosts, NULL, options.timeout_ms, NULL, NULL, 0);
  if (!handle) err(1, "zookeeper_init");
  /* ZooKeeper's client otherwise spends half of its time resolving the same names again. */
  check(zoo_set_servers_resolution_delay(handle, -1));
  check(zoo_exists(handle, options.root, 0, &(struct Stat){0})); /* It waits for the session. */
  return handle;
}

void library_close(void *handle) { check(zookeeper_close(handle)); }

static void on_get(int code, const char *value, int bytes, const struct Stat *stat,
                   const void *context) {
  check(code);
  on_data(value, bytes, stat->dataLength, (void *)context);
}

void library_get(void *handle, const char *path, void *context) {
  check(zoo_aget(handle, path, 0, on_get, context));
}

static void on_set(int code, const struct Stat *stat, const void *context) {
  check(code);
  on_stat(stat->dataLength, (void *)context);
}

void library_set(void *handle, const char *path, const char *value, int bytes, void *context) {
  check(zoo_aset(handle, path, value, bytes, -1, on_set, context));
}
