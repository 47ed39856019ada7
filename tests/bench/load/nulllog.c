#include "nulllog.h"

#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "options.h"

enum { BLOCK_BYTES = 4096, BATCH_BYTES_MAX = 16 << 20, LOG_BYTES = 64 << 20 };

/* The requests of a turn, as they are sent and written. */
static _Alignas(BLOCK_BYTES) struct {
  size_t bytes;
  char requests[BATCH_BYTES_MAX - sizeof(size_t)];
} batch;
static int file, leader = -1;

static size_t packet_bytes(void) { return sizeof batch.bytes + batch.bytes; }

static void write_batch(void) {
  static off_t offset;
  ssize_t bytes = roundup(packet_bytes(), BLOCK_BYTES);
  if (offset + bytes > LOG_BYTES) offset = 0;
  if (pwrite(file, &batch, bytes, offset) != bytes) err(1, "%s", options.log_directory);
  offset += bytes;
}

/* Writes the whole file once, so that later syncs change no metadata. Each server has its own
 * directory, which can be on its own disk. */
static void open_file(int server) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%s/%d", options.log_directory, server);
  if (mkdir(path, 0755) && errno != EEXIST) err(1, "%s", path);
  snprintf(path, sizeof path, "%s/%d/log", options.log_directory, server);
  file = open(path, O_WRONLY | O_CREAT | O_DIRECT | O_DSYNC, 0644);
  if (file < 0) err(1, "%s", path);
  batch.bytes = sizeof batch.requests;
  for (int i = 0; i < LOG_BYTES / BATCH_BYTES_MAX; i++) write_batch();
  batch.bytes = 0;
}

/* A process ends with its peer. */
static size_t moved(ssize_t bytes) {
  if (bytes <= 0) exit(0);
  return bytes;
}

static void send_batch(int peer) { moved(send(peer, &batch, packet_bytes(), 0)); }

static void receive_batch(int peer) {
  for (size_t bytes = 0; bytes < sizeof batch.bytes || bytes < packet_bytes();)
    bytes += moved(recv(peer, (char *)&batch + bytes, sizeof batch - bytes, 0));
}

/* One byte stands for ACK, COMMIT and SYNC. */
static void send_byte(int peer) { moved(send(peer, "", 1, 0)); }
static void receive_byte(int peer) { moved(recv(peer, &(char){0}, 1, 0)); }

static void follow_once(void) {
  receive_batch(leader);
  write_batch();
  send_byte(leader);
  receive_byte(leader);
}

static void lead_once(int followers[2]) {
  receive_batch(followers[0]);
  if (!batch.bytes) return send_byte(followers[0]);
  for (int i = 0; i < 2; i++) send_batch(followers[i]);
  write_batch();
  for (int i = 0; i < 2; i++) {
    receive_byte(followers[i]);
    send_byte(followers[i]);
  }
}

/* Forks, and returns true in the child. Each process gets its end of a connection on loopback. */
static bool fork_peer(int *peer) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  address.sin_port = htons(options.peer_port);
  socklen_t bytes = sizeof address;
  int listener = socket(AF_INET, SOCK_STREAM, 0), ends[2] = {socket(AF_INET, SOCK_STREAM, 0)};
  if (setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) ||
      bind(listener, &address, bytes) || listen(listener, 1) ||
      getsockname(listener, &address, &bytes) || connect(ends[0], &address, bytes) ||
      (ends[1] = accept(listener, NULL, NULL)) < 0 || close(listener))
    err(1, "cannot connect the servers");
  pid_t child = fork();
  if (child < 0) err(1, "fork");
  *peer = ends[child == 0];
  close(ends[child != 0]);
  if (setsockopt(*peer, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int))) err(1, "TCP_NODELAY");
  return child == 0;
}

void log_open(void) {
  if (strcmp(options.mode, "ensemble") != 0 || !fork_peer(&leader)) return open_file(1);
  int followers[2] = {leader};
  if (fork_peer(&followers[1])) {
    leader = followers[1];
    for (open_file(2);;) follow_once();
  }
  for (open_file(3);;) lead_once(followers);
}

void log_append(slice_t request) {
  if (batch.bytes + request.bytes > sizeof batch.requests) errx(1, "too many writes in one turn");
  memcpy(batch.requests + batch.bytes, request.data, request.bytes);
  batch.bytes += request.bytes;
}

void log_commit(void) {
  if (!batch.bytes) return;
  if (leader < 0) {
    write_batch();
  } else {
    send_batch(leader);
    follow_once();
  }
  batch.bytes = 0;
}

void ask_leader(void) {
  if (leader < 0) return;
  log_commit();
  send_batch(leader);
  receive_byte(leader);
}
