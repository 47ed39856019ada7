#include <sys/socket.h>
#include <unistd.h>

#include "transport.h"

ssize_t transport_receive(stream_t *stream, char *data, size_t bytes) {
  return recv(stream->socket, data, bytes, 0);
}

ssize_t transport_send(stream_t *stream, const char *data, size_t bytes) {
  return send(stream->socket, data, bytes, MSG_NOSIGNAL);
}

void transport_close(stream_t *stream) { close(stream->socket); }
