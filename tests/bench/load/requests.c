#include "requests.h"

#include <string.h>

#include "dataset.h"
#include "options.h"

enum { ANY_VERSION = -1, ALL_PERMISSIONS = 31 };

static void put_znode(buffer_t *out, const char *path, uint32_t key) {
  put_string(out, path);
  put_int(out, options.value_bytes);
  value_fill(put(out, options.value_bytes), key);
}

static void put_set(buffer_t *out, const char *path, uint32_t key) {
  put_znode(out, path, key);
  put_int(out, ANY_VERSION);
}

static void put_create(buffer_t *out, const char *path, uint32_t key, int flags) {
  put_znode(out, path, key);
  put_int(out, 1); /* entries of the ACL */
  put_int(out, ALL_PERMISSIONS);
  put_string(out, "world");
  put_string(out, "anyone");
  put_int(out, flags);
}

void request_read(session_t *session, int op, const char *path, bool watch, uint32_t expected) {
  buffer_t *out = session_request(session, op, expected);
  put_string(out, path);
  put_bool(out, watch);
  frame_end(&session->stream);
}

void request_set(session_t *session, const char *path, uint32_t key) {
  put_set(session_request(session, OP_SET, 0), path, key);
  frame_end(&session->stream);
}

void request_create(session_t *session, const char *path, uint32_t key, int flags) {
  uint32_t path_bytes = strlen(path) + (flags & SEQUENTIAL ? SEQUENCE_DIGITS : 0);
  put_create(session_request(session, OP_CREATE, path_bytes), path, key, flags);
  frame_end(&session->stream);
}

void request_delete(session_t *session, const char *path) {
  buffer_t *out = session_request(session, OP_DELETE, 0);
  put_string(out, path);
  put_int(out, ANY_VERSION);
  frame_end(&session->stream);
}

void request_multi(session_t *session, int op, int count, uint32_t (*next_key)(void)) {
  buffer_t *out = session_request(session, OP_MULTI, count);
  for (int i = 0; i < count; i++) {
    char path[PATH_BYTES_MAX];
    uint32_t key = next_key();
    key_path(path, options.root, key);
    put_multi_header(out, op, -1);
    if (op == OP_SET) put_set(out, path, key);
    else put_create(out, path, key, PERSISTENT);
  }
  put_multi_header(out, OP_NONE, -1);
  frame_end(&session->stream);
}
