/* One measurement a process: rate, latencies and CPU time. It is not thread-safe. */
#pragma once
#include <stdint.h>

/* The monotonic clock. */
double now_s(void);
/* The resident memory of all processes of -P. */
double servers_resident_kib(void);

/* Forgets all that was recorded so far. */
void measure_begin(void);
void measure_operations(int count);
void measure_latency(double latency_s);
uint64_t measured_operations(void);
/* Prints the figures since `measure_begin` as a line of name=value. */
void measure_print(void);
