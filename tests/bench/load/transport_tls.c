/* The client side of TLS. CLIENT_PEM names a file with the client's certificate and key. */
#include <err.h>
#include <errno.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "transport.h"

static SSL_CTX *create_context(void) {
  const char *file = getenv("CLIENT_PEM");
  SSL_CTX *context = SSL_CTX_new(TLS_client_method());
  if (!file || !context || SSL_CTX_use_certificate_chain_file(context, file) != 1 ||
      SSL_CTX_use_PrivateKey_file(context, file, SSL_FILETYPE_PEM) != 1)
    errx(2, "set CLIENT_PEM to a file with a certificate and its key");
  SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
  SSL_CTX_set_read_ahead(context, 1);
  signal(SIGPIPE, SIG_IGN);
  return context;
}

static SSL *connection_of(stream_t *stream) {
  static SSL_CTX *context;
  if (!context) context = create_context();
  if (!stream->tls) {
    stream->tls = SSL_new(context);
    if (!stream->tls || !SSL_set_fd(stream->tls, stream->socket)) errx(1, "cannot set up TLS");
    SSL_set_connect_state(stream->tls);
  }
  return stream->tls;
}

static ssize_t failure(SSL *connection, int result) {
  int error = SSL_get_error(connection, result);
  errno = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE ? EAGAIN : ECONNRESET;
  return -1;
}

ssize_t transport_receive(stream_t *stream, char *data, size_t bytes) {
  SSL *connection = connection_of(stream);
  ssize_t received = 0;
  /* Records that OpenSSL has buffered cause no event, so stop reading ahead in time to use them. */
  do {
    SSL_set_read_ahead(connection, (size_t)received < bytes / 2);
    int result = SSL_read(connection, data + received, bytes - received);
    if (result <= 0) return received ? received : failure(connection, result);
    received += result;
  } while (SSL_has_pending(connection));
  return received;
}

ssize_t transport_send(stream_t *stream, const char *data, size_t bytes) {
  SSL *connection = connection_of(stream);
  ssize_t sent = 0;
  while ((size_t)sent < bytes) {
    int result = SSL_write(connection, data + sent, bytes - sent);
    if (result <= 0) return sent ? sent : failure(connection, result);
    sent += result;
  }
  return sent;
}

void transport_close(stream_t *stream) {
  SSL_free(stream->tls);
  close(stream->socket);
}
