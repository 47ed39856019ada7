#include "measure.h"

#include <err.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "options.h"

/* The histogram divides each power of two into 128 buckets, so its error is below 0.8 %. */
enum { STEP_BITS = 7, STEPS = 1 << STEP_BITS, BUCKETS = 64 * STEPS };

typedef struct {
  double wall_s, generator_s, servers_s, machine_s;
} clocks_t;

static struct {
  clocks_t began;
  uint64_t operations, latencies, buckets[BUCKETS];
} recorded;

static double clock_s(clockid_t clock) {
  struct timespec time;
  if (clock_gettime(clock, &time)) err(1, "clock_gettime");
  return time.tv_sec + time.tv_nsec * 1e-9;
}

double now_s(void) { return clock_s(CLOCK_MONOTONIC); }

double servers_resident_kib(void) {
  double total = 0, pages;
  for (int i = 0; i < options.pid_count; i++) {
    char path[32];
    snprintf(path, sizeof path, "/proc/%d/statm", options.pids[i]);
    FILE *file = fopen(path, "r");
    if (!file || fscanf(file, "%*f %lf", &pages) != 1) err(1, "%s", path);
    fclose(file);
    total += pages;
  }
  return total * sysconf(_SC_PAGESIZE) / 1024;
}

static clocks_t read_clocks(void) {
  clocks_t clocks = {.wall_s = now_s(), .generator_s = clock_s(CLOCK_PROCESS_CPUTIME_ID)};
  for (int i = 0; i < options.pid_count; i++) {
    clockid_t clock;
    if (clock_getcpuclockid(options.pids[i], &clock)) errx(1, "no process %d", options.pids[i]);
    clocks.servers_s += clock_s(clock);
  }
  double user, nice, system;
  FILE *file = fopen("/proc/stat", "r");
  if (!file || fscanf(file, "cpu %lf %lf %lf", &user, &nice, &system) != 3) err(1, "/proc/stat");
  fclose(file);
  clocks.machine_s = (user + nice + system) / sysconf(_SC_CLK_TCK);
  return clocks;
}

void measure_begin(void) {
  memset(&recorded, 0, sizeof recorded);
  recorded.began = read_clocks();
}

void measure_operations(int count) { recorded.operations += count; }

uint64_t measured_operations(void) { return recorded.operations; }

void measure_latency(double latency_s) {
  uint64_t latency_ns = latency_s * 1e9;
  int shift = 63 - __builtin_clzll(latency_ns | STEPS) - STEP_BITS;
  recorded.buckets[shift * STEPS + (latency_ns >> shift)]++;
  recorded.latencies++;
}

static double quantile_us(double quantile) {
  uint64_t bucket = 0, seen = recorded.buckets[0];
  while (seen < quantile * recorded.latencies) seen += recorded.buckets[++bucket];
  int shift = bucket < STEPS ? 0 : bucket / STEPS - 1;
  return ((bucket - shift * STEPS) << shift) / 1e3;
}

void measure_print(void) {
  clocks_t now = read_clocks();
  double wall_s = now.wall_s - recorded.began.wall_s;
  double generator_s = now.generator_s - recorded.began.generator_s;
  double servers_s = now.servers_s - recorded.began.servers_s;
  double others_s = now.machine_s - recorded.began.machine_s - generator_s - servers_s;
  double operations = recorded.operations;
  printf("ops_s=%.1f ", operations / wall_s);
  if (recorded.latencies)
    printf("p50_us=%.1f p99_us=%.1f p999_us=%.1f max_us=%.1f ", quantile_us(0.5), quantile_us(0.99),
           quantile_us(0.999), quantile_us(1));
  printf("server_cpu_us=%.3f generator_cpu_us=%.3f generator_cores=%.2f other_cores=%.2f\n",
         servers_s * 1e6 / operations, generator_s * 1e6 / operations, generator_s / wall_s,
         others_s / wall_s);
}
