/* Helpers for the recipe benchmarks. */
#ifndef BENCH_RECIPES_COMMON_H
#define BENCH_RECIPES_COMMON_H

#include "../../clients/c/capi/common.h"

#include <time.h>
#include <unistd.h>

static inline double now_s(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec / 1e9;
}

#endif
