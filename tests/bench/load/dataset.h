/* The znodes of a run. Path and value follow from a key, so every read can be checked. */
#pragma once
#include <stdbool.h>
#include <stdint.h>

enum { PATH_BYTES_MAX = 256, KEY_DIGITS = 8 };

/* Writes ROOT/p0042/n00000142, or ROOT/n00000142 without parents, and returns `path`. */
char *key_path(char *path, const char *root, uint32_t key);
/* A value is the eight hexadecimal digits of its key, repeated. */
void value_fill(char *value, uint32_t key);
bool value_matches(const char *value, int bytes, uint32_t key);
/* Returns the next pseudo-random number below `bound`. Any initial state is valid. */
uint32_t random_below(uint64_t *state, uint32_t bound);
