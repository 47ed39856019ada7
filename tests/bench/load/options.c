#include "options.h"

#include <arpa/inet.h>
#include <err.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char USAGE[] =
    "options (default):\n"
    "  -s IP:PORT,...  servers, on loopback      -P PID,...  their processes\n"
    "  -m MODE         see the README (get)      -S N        seed (0)\n"
    "  -c N            connections (1)           -p N        requests in flight on each (1)\n"
    "  -d SECONDS      duration (10)             -w SECONDS  warm-up before it (2)\n"
    "  -k N            znodes (10000)            -v BYTES    size of a value (100)\n"
    "  -r PATH         their root (/b)           -D N        parents below the root (100)\n"
    "  -b N            operations a multi (10)   -x SHARE    reads in mixed (0.9)\n"
    "  -R N            requests a second         -n N        end after N operations or fan-outs\n"
    "  -t MS           session timeout (30000)   -W 1        reads set a watch\n"
    "  -f DIRECTORY    the null servers' logs    -q PORT     the port between null servers\n"
    "  -l FILE         rawload writes each request's start time and latency there, in seconds";

options_t options = {
    .mode = "get", .root = "/b", .connections = 1, .depth = 1, .keys = 10000, .parents = 100,
    .value_bytes = 100, .batch = 10, .timeout_ms = 30000, .duration_s = 10, .warmup_s = 2,
    .read_share = 0.9,
};

static double number(int flag, const char *text, double min, double max) {
  char *end;
  double value = strtod(text, &end);
  if (end == text || *end || !(value >= min && value <= max))
    errx(2, "-%c %s: give a number from %.10g to %.10g", flag, text, min, max);
  return value;
}

static void parse_servers(char *list) {
  options.hosts = strdup(list);
  for (char *item; (item = strsep(&list, ","));) {
    if (options.server_count == SERVERS_MAX) errx(2, "-s: give at most %d servers", SERVERS_MAX);
    struct sockaddr_in *address = &options.servers[options.server_count++];
    const char *host = strsep(&item, ":");
    if (!item || inet_pton(AF_INET, host, &address->sin_addr) != 1 ||
        ntohl(address->sin_addr.s_addr) >> 24 != IN_LOOPBACKNET)
      errx(2, "-s %s: give loopback addresses, as 127.0.0.1:PORT", options.hosts);
    address->sin_family = AF_INET;
    address->sin_port = htons(number('s', item, 1, 65535));
  }
}

static void parse_pids(char *list) {
  for (char *item; (item = strsep(&list, ","));) {
    if (options.pid_count == SERVERS_MAX) errx(2, "-P: give at most %d processes", SERVERS_MAX);
    options.pids[options.pid_count++] = number('P', item, 1, 1e9);
  }
}

void options_parse(int argc, char **argv) {
  const char *flags = "s:P:m:r:f:l:q:S:c:p:d:w:k:v:D:b:x:R:n:t:W:";
  for (int flag; (flag = getopt(argc, argv, flags)) != -1;) {
    switch (flag) {
    case 's': parse_servers(optarg); break;
    case 'P': parse_pids(optarg); break;
    case 'm': options.mode = optarg; break;
    case 'r': options.root = optarg; break;
    case 'f': options.log_directory = optarg; break;
    case 'l': options.latency_file = optarg; break;
    case 'q': options.peer_port = number(flag, optarg, 1, 65535); break;
    case 'S': options.seed = number(flag, optarg, 0, 1e9); break;
    case 'c': options.connections = number(flag, optarg, 1, 1e6); break;
    case 'p': options.depth = number(flag, optarg, 1, 1e6); break;
    case 'd': options.duration_s = number(flag, optarg, 0, 1e6); break;
    case 'w': options.warmup_s = number(flag, optarg, 0, 1e6); break;
    case 'k': options.keys = number(flag, optarg, 1, 1e8); break;
    case 'v': options.value_bytes = number(flag, optarg, 0, VALUE_BYTES_MAX); break;
    case 'D': options.parents = number(flag, optarg, 0, 1e4); break;
    case 'b': options.batch = number(flag, optarg, 1, 1e4); break;
    case 'x': options.read_share = number(flag, optarg, 0, 1); break;
    case 'R': options.rate = number(flag, optarg, 0, 1e8); break;
    case 'n': options.count = number(flag, optarg, 0, 1e9); break;
    case 't': options.timeout_ms = number(flag, optarg, 100, 1e9); break;
    case 'W': options.watch = number(flag, optarg, 0, 1); break;
    default: errx(2, "%s", USAGE);
    }
  }
  if (optind < argc || !options.server_count) errx(2, "%s", USAGE);
  if (strlen(options.root) > ROOT_BYTES_MAX)
    errx(2, "-r %s: give a path of at most %d bytes", options.root, ROOT_BYTES_MAX);
}
