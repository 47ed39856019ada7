/* The modes get and set of rawload through libzookeeper_mt, to compare client libraries. */
#define THREADED
#include <err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

#include "dataset.h"
#include "measure.h"
#include "options.h"

/* One request in flight. Its completion issues the next. */
typedef struct {
  zhandle_t *handle;
  uint64_t random_state;
  uint32_t key;
  double began_s;
} slot_t;

static pthread_mutex_t measure_lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_bool stopping;
static atomic_int in_flight;
static bool is_get;

static void issue(slot_t *slot);

static void check(int code) {
  if (code != ZOK) errx(1, "%s failed: %s", options.mode, zerror(code));
}

static void on_stat(int code, const struct Stat *stat, const void *context) {
  slot_t *slot = (slot_t *)context;
  check(code);
  if (stat->dataLength != options.value_bytes) errx(1, "the stat of key %u is wrong", slot->key);
  double latency_s = now_s() - slot->began_s;
  pthread_mutex_lock(&measure_lock);
  measure_operations(1);
  measure_latency(latency_s);
  pthread_mutex_unlock(&measure_lock);
  if (stopping) in_flight--;
  else issue(slot);
}

static void on_data(int code, const char *value, int bytes, const struct Stat *stat,
                    const void *context) {
  const slot_t *slot = context;
  check(code);
  if (!value_matches(value, bytes, slot->key)) errx(1, "the value of key %u is wrong", slot->key);
  on_stat(code, stat, context);
}

static void issue(slot_t *slot) {
  char path[PATH_BYTES_MAX], value[options.value_bytes + 1];
  slot->began_s = now_s();
  slot->key = random_below(&slot->random_state, options.keys);
  key_path(path, options.root, slot->key);
  if (is_get) {
    check(zoo_aget(slot->handle, path, 0, on_data, slot));
  } else {
    value_fill(value, slot->key);
    check(zoo_aset(slot->handle, path, value, options.value_bytes, -1, on_stat, slot));
  }
}

static zhandle_t *connect_handle(void) {
  zhandle_t *handle = zookeeper_init(options.hosts, NULL, options.timeout_ms, NULL, NULL, 0);
  if (!handle) err(1, "zookeeper_init");
  check(zoo_exists(handle, options.root, 0, &(struct Stat){0})); /* It waits for the session. */
  return handle;
}

static void call_after(double delay_s, void (*measure)(void)) {
  usleep(delay_s * 1e6);
  pthread_mutex_lock(&measure_lock);
  measure();
  pthread_mutex_unlock(&measure_lock);
}

int main(int argc, char **argv) {
  options_parse(argc, argv);
  is_get = strcmp(options.mode, "get") == 0;
  if (!is_get && strcmp(options.mode, "set") != 0) errx(2, "-m %s: give get or set", options.mode);
  zoo_set_debug_level(ZOO_LOG_LEVEL_ERROR);
  size_t count = (size_t)options.connections * options.depth;
  slot_t *slots = calloc(count, sizeof *slots);
  if (!slots) err(1, "calloc");
  for (size_t i = 0; i < count; i++) {
    slots[i].handle = i % options.depth ? slots[i - 1].handle : connect_handle();
    slots[i].random_state = options.seed * count + i;
  }
  in_flight = count;
  for (size_t i = 0; i < count; i++) issue(&slots[i]);
  call_after(options.warmup_s, measure_begin);
  call_after(options.duration_s, measure_print);
  stopping = true;
  while (in_flight) usleep(1000);
  for (size_t i = 0; i < count; i += options.depth) check(zookeeper_close(slots[i].handle));
  free(slots);
  return 0;
}
