/* The fixture of service_recipes.c: two clients, a recording listener, outages and expiry. */
#ifndef SERVICE_FIXTURE_H
#define SERVICE_FIXTURE_H

#include "common.h"

#include <poll.h>
#include <pthread.h>
#include <time.h>

enum { DEADLINE_S = 60, RECORDERS_MAX = 32 };

static const char *server_address, *unreachable_address;
/* This is ZKC_OPEN_LOOP or 0. */
static uint32_t loop_flag;
static pthread_t main_thread;
/* `client` is under test. `other` inspects and changes znodes with blocking calls. */
static zkc_client_t *client, *other;

/* Processes the client only when its descriptor or timeout asks for that, so that a missing wakeup
 * delays the test as it would delay an application. */
static void let_client_run(void) {
  struct pollfd source = {-1, POLLIN, 0};
  int64_t wait_ms = -1;
  if (loop_flag) {
    OK(zkc_fd(client, &source.fd));
    OK(zkc_wait_ms(client, &wait_ms));
  }
  if (poll(&source, 1, 2) > 0 || wait_ms == 0) OK(zkc_process(client, 0));
}

#define WAIT_UNTIL(condition)                                                \
  for (time_t started_ = time(NULL); !(condition); let_client_run()) {       \
    if (time(NULL) - started_ > DEADLINE_S) CHECK(!"timed out: " #condition); \
  }

/* What a listener has received. */
typedef struct {
  int32_t state, code;
  int64_t token;
  char path[256];
  int calls, drops;
} Recorder;

static pthread_mutex_t recorders_mutex = PTHREAD_MUTEX_INITIALIZER;
static Recorder recorders[RECORDERS_MAX];
static int recorder_count;

/* Returns a recorder that the library must drop exactly once before the scenario ends. */
static Recorder *new_recorder(void) {
  CHECK(recorder_count < RECORDERS_MAX);
  return memset(&recorders[recorder_count++], 0, sizeof(Recorder));
}

static Recorder latest(const Recorder *recorder) {
  pthread_mutex_lock(&recorders_mutex);
  Recorder copy = *recorder;
  pthread_mutex_unlock(&recorders_mutex);
  return copy;
}

static void record(const zkc_status_t *status, void *data) {
  const int is_error = status->state == ZKC_LOST || status->state == ZKC_FAILED;
  CHECK((status->code != ZKC_OK) == is_error);
  CHECK((status->message[0] != '\0') == is_error);
  CHECK((status->token > 0) == (status->state == ZKC_HELD));
  CHECK((status->path[0] == '/') == (status->state == ZKC_HELD));
  CHECK((pthread_equal(pthread_self(), main_thread) != 0) == (loop_flag != 0));

  Recorder *recorder = data;
  pthread_mutex_lock(&recorders_mutex);
  CHECK(recorder->drops == 0);
  recorder->state = status->state;
  recorder->code = status->code;
  recorder->token = status->token;
  snprintf(recorder->path, sizeof recorder->path, "%s", status->path);
  recorder->calls++;
  pthread_mutex_unlock(&recorders_mutex);
}

static void record_drop(void *data) {
  pthread_mutex_lock(&recorders_mutex);
  ((Recorder *)data)->drops++;
  pthread_mutex_unlock(&recorders_mutex);
}

#define EXPECT_STATE(recorder, expected) WAIT_UNTIL(latest(recorder).state == (expected))
#define EXPECT_ERROR(recorder, expected_state, expected_code) \
  do {                                                        \
    EXPECT_STATE(recorder, expected_state);                   \
    CODE(expected_code, latest(recorder).code);               \
  } while (0)

static Recorder *contend(const char *path, int32_t kind, zkc_contender_t **contender) {
  Recorder *recorder = new_recorder();
  const uint32_t permits = kind == ZKC_LOCK_SEMAPHORE ? 2 : 0;
  OK(zkc_contender_open(client, path, kind, permits, "ann", 3, contender));
  OK(zkc_contender_on_change(*contender, record, recorder, record_drop));
  return recorder;
}

static Recorder *register_at(const char *path, zkc_registration_t **registration) {
  Recorder *recorder = new_recorder();
  OK(zkc_registration_open(client, path, "first", 5, registration));
  OK(zkc_registration_on_change(*registration, record, recorder, record_drop));
  return recorder;
}

static Recorder *start_cache(const char *path, zkc_cache_t **cache) {
  Recorder *recorder = new_recorder();
  OK(zkc_cache_start(client, path, NULL, record, recorder, record_drop, cache));
  return recorder;
}

/* Returns a znode's stat, which is all zeros if the znode does not exist. */
static zkc_stat_t stat_of(const char *path) {
  zkc_stat_t stat = {0};
  zkc_result_t *result = NULL;
  const int32_t code = zkc_exists(other, path, NULL, &result);
  CHECK(code == ZKC_OK || code == ZKC_NO_NODE);
  if (code == ZKC_OK) stat = *zkc_result_stat(result);
  zkc_result_free(result);
  return stat;
}

/* Frees a result, and returns whether it had the expected data. */
static int take_data_equals(zkc_result_t *result, const char *expected) {
  size_t length = 0;
  const void *data = zkc_result_data(result, &length);
  const int is_equal = length == strlen(expected) && memcmp(data, expected, length) == 0;
  zkc_result_free(result);
  return is_equal;
}

static int has_data(const char *path, const char *expected) {
  zkc_result_t *result = NULL;
  zkc_get(other, path, NULL, &result);
  return take_data_equals(result, expected);
}

static int has_leader(const zkc_cache_t *cache, const char *path, const char *name, int64_t term) {
  zkc_result_t *result = NULL;
  if (zkc_cache_leader(cache, path, &result) == ZKC_NOTHING) return 0;
  const int64_t cached_term = zkc_result_number(result);
  return take_data_equals(result, name) && cached_term == term;
}

static int64_t session_of(const zkc_client_t *handle) {
  int64_t id = 0;
  OK(zkc_session(handle, &id, NULL, NULL));
  return id;
}

static void wait_until_idle(void) {
  WAIT_UNTIL(zkc_state(client) == ZKC_STATE_CONNECTED && zkc_outstanding(client) == 0);
}

static void begin_outage(void) {
  OK(zkc_set_servers(client, unreachable_address));
  WAIT_UNTIL(zkc_state(client) != ZKC_STATE_CONNECTED);
}

static void end_outage(void) { OK(zkc_set_servers(client, server_address)); }

/* During an outage, resumes the client's session in another handle and closes it there. */
static void end_session(void) {
  zkc_options_t options = options_for(server_address);
  zkc_client_t *twin = NULL;
  OK(zkc_session(client, &options.session_id, options.session_password, NULL));
  OK(zkc_connect(&options, &twin));
  OK(zkc_close(twin));
}

static void expire(void) {
  begin_outage();
  end_session();
  end_outage();
}

static void run_scenario(void (*scenario)(void), zkc_options_t options) {
  options.flags |= loop_flag;
  OK(zkc_open(&options, &client));
  scenario();
  for (int i = 0; i < recorder_count; i++) WAIT_UNTIL(latest(&recorders[i]).drops > 0);
  zkc_close(client);
  for (int i = 0; i < recorder_count; i++) CHECK(latest(&recorders[i]).drops == 1);
  recorder_count = 0;
}

#endif
