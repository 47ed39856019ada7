/* For LD_PRELOAD: adds up the bytes that the main thread allocates, in the 8 bytes of the file $ALLOCATED. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

void *__libc_malloc(size_t);
void *__libc_calloc(size_t, size_t);
void *__libc_realloc(void *, size_t);

/* Null in every other thread. */
static __thread uint64_t *total __attribute__((tls_model("initial-exec")));

__attribute__((constructor)) static void begin(void) {
  int file = open(getenv("ALLOCATED"), O_RDWR | O_CLOEXEC);
  total = mmap(NULL, sizeof *total, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (total == MAP_FAILED) abort();
}

static void add(size_t bytes) {
  if (total) *total += bytes;
}

void *malloc(size_t bytes) {
  add(bytes);
  return __libc_malloc(bytes);
}

void *calloc(size_t count, size_t bytes) {
  add(count * bytes);
  return __libc_calloc(count, bytes);
}

void *realloc(void *old, size_t bytes) {
  add(bytes);
  return __libc_realloc(old, bytes);
}
