/* Jute records in frames over non-blocking sockets. A malformed frame ends the process. */
#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
  OP_CLOSE = -11, OP_NONE = -1, OP_CREATE = 1, OP_DELETE = 2, OP_EXISTS = 3, OP_GET = 4,
  OP_SET = 5, OP_SYNC = 9, OP_PING = 11, OP_CHILDREN2 = 12, OP_CHECK = 13, OP_MULTI = 14,
};
enum { PERSISTENT = 0, EPHEMERAL = 1, SEQUENTIAL = 2 };
enum { ZXID_BYTES = 8, STAT_BYTES = 68, PASSWORD_BYTES = 16, SEQUENCE_DIGITS = 10 };

/* A queue of bytes: those from `start` to `end` are not consumed yet. */
typedef struct {
  char *data;
  size_t start, end, capacity;
} buffer_t;

/* Appends space for the caller to fill. */
void *put(buffer_t *out, size_t bytes);
void put_zeros(buffer_t *out, size_t bytes);
void put_bool(buffer_t *out, bool value);
void put_int(buffer_t *out, int32_t value);
void put_string(buffer_t *out, const char *text);
/* OP_NONE ends the multi. */
void put_multi_header(buffer_t *out, int op, int error);
/* Drops the consumed bytes, once they are at least half of all. */
void compact(buffer_t *buffer);

/* The unread part of a frame or a field. */
typedef struct {
  const char *data;
  size_t bytes;
} slice_t;

const char *take(slice_t *in, size_t bytes);
int32_t take_int(slice_t *in);
slice_t take_field(slice_t *in);
/* Returns the op; OP_NONE means a failed operation or the end. */
int take_multi_header(slice_t *in);

typedef struct {
  int socket, epoll;
  bool blocked;
  void *tls;
  buffer_t in, out;
  size_t frame_start;
} stream_t;

/* Takes over `socket`. Its events in `epoll` point to the stream. */
void stream_open(stream_t *stream, int socket, int epoll);
void stream_close(stream_t *stream);
/* These two return false when the connection is lost. */
bool stream_receive(stream_t *stream);
bool stream_send(stream_t *stream);
/* Returns false without a whole frame. The frame is valid until the next receive. */
bool take_frame(stream_t *stream, slice_t *frame);
buffer_t *frame_begin(stream_t *stream);
void frame_end(stream_t *stream);
