/* Moves the bytes of a stream over TCP or TLS. The functions behave like recv, send and close. */
#pragma once
#include <sys/types.h>

#include "wire.h"

ssize_t transport_receive(stream_t *stream, char *data, size_t bytes);
ssize_t transport_send(stream_t *stream, const char *data, size_t bytes);
void transport_close(stream_t *stream);
