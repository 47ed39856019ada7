/* Connects zkload to the C API of libzkclient. Every request has the default timeout. */
#include <err.h>
#include <zkclient.h>

#include "library.h"
#include "options.h"

static void check(int code) {
  if (code != ZKC_OK) errx(1, "%s failed: %s", options.mode, zkc_strerror(code));
}

void *library_connect(void) {
  zkc_options_t settings;
  check(zkc_options_init(&settings, sizeof settings));
  settings.servers = options.hosts;
  settings.session_timeout_ms = options.timeout_ms;
  zkc_client_t *handle;
  check(zkc_connect(&settings, &handle));
  return handle;
}

void library_close(void *handle) { check(zkc_close(handle)); }

static zkc_call_t call_with(zkc_completion_fn completion, void *context) {
  zkc_call_t call;
  check(zkc_call_init(&call, sizeof call));
  call.completion = completion;
  call.user_data = context;
  return call;
}

static void on_get(const zkc_result_t *result, void *context) {
  check(zkc_result_code(result));
  size_t bytes;
  const char *value = zkc_result_data(result, &bytes);
  on_data(value, bytes, zkc_result_stat(result)->data_length, context);
}

void library_get(void *handle, const char *path, void *context) {
  zkc_call_t call = call_with(on_get, context);
  check(zkc_get(handle, path, &call, NULL));
}

static void on_set(const zkc_result_t *result, void *context) {
  check(zkc_result_code(result));
  on_stat(zkc_result_stat(result)->data_length, context);
}

void library_set(void *handle, const char *path, const char *value, int bytes, void *context) {
  zkc_call_t call = call_with(on_set, context);
  check(zkc_set(handle, path, value, bytes, -1, &call, NULL));
}
