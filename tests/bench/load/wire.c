#include "wire.h"

#include <err.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "transport.h"

enum { FRAME_BYTES_MAX = 64 << 20, RECEIVE_BYTES_MAX = 256 << 10, LENGTH_BYTES = 4 };

void *put(buffer_t *out, size_t bytes) {
  out->end += bytes;
  if (out->end > out->capacity) {
    out->capacity = 2 * out->end;
    out->data = realloc(out->data, out->capacity);
    if (!out->data) err(1, "realloc");
  }
  return out->data + out->end - bytes;
}

void put_zeros(buffer_t *out, size_t bytes) { memset(put(out, bytes), 0, bytes); }

void put_bool(buffer_t *out, bool value) { *(char *)put(out, 1) = value; }

void put_int(buffer_t *out, int32_t value) {
  uint32_t encoded = htonl(value);
  memcpy(put(out, sizeof encoded), &encoded, sizeof encoded);
}

void put_string(buffer_t *out, const char *text) {
  size_t bytes = strlen(text);
  put_int(out, bytes);
  memcpy(put(out, bytes), text, bytes);
}

void put_multi_header(buffer_t *out, int op, int error) {
  put_int(out, op);
  put_bool(out, op == OP_NONE);
  put_int(out, error);
}

void compact(buffer_t *buffer) {
  size_t left = buffer->end - buffer->start;
  if (buffer->start < left) return;
  if (left) memcpy(buffer->data, buffer->data + buffer->start, left);
  buffer->start = 0;
  buffer->end = left;
}

const char *take(slice_t *in, size_t bytes) {
  if (bytes > in->bytes) errx(1, "a field needs %zu bytes, but %zu are left", bytes, in->bytes);
  in->data += bytes;
  in->bytes -= bytes;
  return in->data - bytes;
}

int32_t take_int(slice_t *in) {
  uint32_t encoded;
  memcpy(&encoded, take(in, sizeof encoded), sizeof encoded);
  return ntohl(encoded);
}

slice_t take_field(slice_t *in) {
  size_t bytes = take_int(in);
  return (slice_t){take(in, bytes), bytes};
}

int take_multi_header(slice_t *in) {
  int op = take_int(in);
  take(in, 1 + sizeof(int32_t)); /* The op implies the fields "done" and "error". */
  return op;
}

static void subscribe(stream_t *stream, int action, bool blocked) {
  struct epoll_event event = {.events = EPOLLIN | (blocked ? EPOLLOUT : 0), .data.ptr = stream};
  if (epoll_ctl(stream->epoll, action, stream->socket, &event)) err(1, "epoll_ctl");
  stream->blocked = blocked;
}

void stream_open(stream_t *stream, int socket, int epoll) {
  *stream = (stream_t){.socket = socket, .epoll = epoll};
  if (setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int))) err(1, "TCP_NODELAY");
  subscribe(stream, EPOLL_CTL_ADD, false);
}

void stream_close(stream_t *stream) {
  transport_close(stream);
  free(stream->in.data);
  free(stream->out.data);
  *stream = (stream_t){.socket = -1};
}

bool stream_receive(stream_t *stream) {
  static char received[RECEIVE_BYTES_MAX];
  ssize_t bytes = transport_receive(stream, received, sizeof received);
  if (bytes <= 0) return bytes < 0 && errno == EAGAIN;
  compact(&stream->in);
  memcpy(put(&stream->in, bytes), received, bytes);
  return true;
}

bool stream_send(stream_t *stream) {
  buffer_t *out = &stream->out;
  if (out->start == out->end) return true;
  ssize_t bytes = transport_send(stream, out->data + out->start, out->end - out->start);
  if (bytes < 0 && errno != EAGAIN) return false;
  if (bytes > 0) out->start += bytes;
  compact(out);
  bool blocked = out->start < out->end;
  if (blocked != stream->blocked) subscribe(stream, EPOLL_CTL_MOD, blocked);
  return true;
}

bool take_frame(stream_t *stream, slice_t *frame) {
  buffer_t *in = &stream->in;
  if (in->end - in->start < LENGTH_BYTES) return false;
  slice_t rest = {in->data + in->start, in->end - in->start};
  uint32_t bytes = take_int(&rest);
  if (bytes > FRAME_BYTES_MAX) errx(1, "a frame announces %u bytes", bytes);
  if (bytes > rest.bytes) return false;
  *frame = (slice_t){rest.data, bytes};
  in->start += LENGTH_BYTES + bytes;
  return true;
}

buffer_t *frame_begin(stream_t *stream) {
  put(&stream->out, LENGTH_BYTES);
  stream->frame_start = stream->out.end;
  return &stream->out;
}

void frame_end(stream_t *stream) {
  uint32_t length = htonl(stream->out.end - stream->frame_start);
  memcpy(stream->out.data + stream->frame_start - LENGTH_BYTES, &length, LENGTH_BYTES);
}
