/* The command line of the generators and the null server. USAGE in options.c describes it. */
#pragma once
#include <netinet/in.h>

enum { SERVERS_MAX = 9, ROOT_BYTES_MAX = 128, VALUE_BYTES_MAX = 1000000 };

typedef struct {
  const char *mode, *root, *hosts, *log_directory, *latency_file;
  struct sockaddr_in servers[SERVERS_MAX];
  int server_count, peer_port;
  int pids[SERVERS_MAX], pid_count;
  int connections, depth, keys, parents, value_bytes, batch, count, timeout_ms, seed, watch;
  double duration_s, warmup_s, read_share, rate;
} options_t;

extern options_t options;

/* Fills `options`, or exits with status 2. */
void options_parse(int argc, char **argv);
