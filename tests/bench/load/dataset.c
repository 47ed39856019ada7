#include "dataset.h"

#include <string.h>

#include "options.h"

/* With sprintf the generator would be slower than the server. */
static char *digits(char *out, uint32_t value, uint32_t base, int width) {
  for (int i = width - 1; i >= 0; i--, value /= base) out[i] = "0123456789abcdef"[value % base];
  return out + width;
}

char *key_path(char *path, const char *root, uint32_t key) {
  char *end = stpcpy(path, root);
  if (options.parents) end = digits(stpcpy(end, "/p"), key % options.parents, 10, 4);
  *digits(stpcpy(end, "/n"), key, 10, KEY_DIGITS) = '\0';
  return path;
}

void value_fill(char *value, uint32_t key) {
  char pattern[KEY_DIGITS];
  digits(pattern, key, 16, KEY_DIGITS);
  int left = options.value_bytes;
  for (; left >= KEY_DIGITS; left -= KEY_DIGITS) value = mempcpy(value, pattern, KEY_DIGITS);
  memcpy(value, pattern, left);
}

bool value_matches(const char *value, int bytes, uint32_t key) {
  if (bytes != options.value_bytes) return false;
  char pattern[KEY_DIGITS];
  digits(pattern, key, 16, KEY_DIGITS);
  for (; bytes >= KEY_DIGITS; bytes -= KEY_DIGITS, value += KEY_DIGITS)
    if (memcmp(value, pattern, KEY_DIGITS) != 0) return false;
  return memcmp(value, pattern, bytes) == 0;
}

/* Knuth's linear congruential generator of MMIX; only its high bits are used. */
uint32_t random_below(uint64_t *state, uint32_t bound) {
  *state = *state * 6364136223846793005u + 1442695040888963407u;
  return (*state >> 32) * bound >> 32;
}
