/* The modes get and set of rawload through a client library, to compare the libraries. */
#include <err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "dataset.h"
#include "library.h"
#include "measure.h"
#include "options.h"

/* One request in flight. Its completion issues the next. */
typedef struct {
  void *handle;
  uint64_t random_state;
  uint32_t key;
  double began_s;
} slot_t;

static pthread_mutex_t measure_lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_bool stopping;
static atomic_int in_flight;
static bool is_get;

static void issue(slot_t *slot);

void on_stat(int stat_bytes, void *context) {
  slot_t *slot = context;
  if (stat_bytes != options.value_bytes) errx(1, "the stat of key %u is wrong", slot->key);
  double latency_s = now_s() - slot->began_s;
  pthread_mutex_lock(&measure_lock);
  measure_operations(1);
  measure_latency(latency_s);
  pthread_mutex_unlock(&measure_lock);
  if (stopping) in_flight--;
  else issue(slot);
}

void on_data(const char *value, int bytes, int stat_bytes, void *context) {
  const slot_t *slot = context;
  if (!value_matches(value, bytes, slot->key)) errx(1, "the value of key %u is wrong", slot->key);
  on_stat(stat_bytes, context);
}

static void issue(slot_t *slot) {
  char path[PATH_BYTES_MAX], value[options.value_bytes + 1];
  slot->began_s = now_s();
  slot->key = random_below(&slot->random_state, options.keys);
  key_path(path, options.root, slot->key);
  if (is_get) {
    library_get(slot->handle, path, slot);
  } else {
    value_fill(value, slot->key);
    library_set(slot->handle, path, value, options.value_bytes, slot);
  }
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
  size_t count = (size_t)options.connections * options.depth;
  slot_t *slots = calloc(count, sizeof *slots);
  if (!slots) err(1, "calloc");
  for (size_t i = 0; i < count; i++) {
    slots[i].handle = i % options.depth ? slots[i - 1].handle : library_connect();
    slots[i].random_state = options.seed * count + i;
  }
  in_flight = count;
  for (size_t i = 0; i < count; i++) issue(&slots[i]);
  call_after(options.warmup_s, measure_begin);
  call_after(options.duration_s, measure_print);
  stopping = true;
  while (in_flight) usleep(1000);
  for (size_t i = 0; i < count; i += options.depth) library_close(slots[i].handle);
  free(slots);
  return 0;
}
