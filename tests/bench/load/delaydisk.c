/* Serves a disk image from memory, as a FUSE file system that consists of one file. Standard input
 * is the mounted /dev/fuse, and the program exits when the image is no longer in use.
 *
 * The disk behaves like a cloud volume: every write is delayed, writes overlap, and a flush is free
 * because there is no volatile cache. Reads are not delayed. */
#include <err.h>
#include <errno.h>
#include <linux/fuse.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "delay.h"

#define IMAGE_BYTES (UINT64_C(32) << 30)
enum {
  PAGE_BYTES = 4096,
  /* A larger write counts as several operations. */
  WRITE_BYTES_MAX = 256 << 10,
  REQUESTS_IN_FLIGHT_MAX = 1024,
  /* An idle disk saves up its allowance of operations and bytes for at most this time. */
  BURST_NS = NS_PER_S / 10,
};

typedef const struct fuse_in_header request_t;

static int64_t operations_per_s, megabytes_per_s;
static char *image;

/* Charges a write to both limits, and returns the time at which they allow it to begin. */
static int64_t admit_write(int64_t bytes) {
  static int64_t by_operations_ns, by_bytes_ns;
  int64_t time_ns = now_ns();
  by_operations_ns = MAX(by_operations_ns, time_ns - BURST_NS) + NS_PER_S / operations_per_s;
  by_bytes_ns = MAX(by_bytes_ns, time_ns - BURST_NS) + bytes * NS_PER_US / megabytes_per_s;
  return MAX(time_ns, MAX(by_operations_ns, by_bytes_ns));
}

/* Pages that have only ever held zeros stay unallocated. Allocating them would take CPU time from
 * the clients, which a real disk does not do. */
static void store(uint64_t offset, const char *data, size_t bytes) {
  static const char ZEROS[PAGE_BYTES];
  static bool is_allocated[IMAGE_BYTES / PAGE_BYTES];
  while (bytes) {
    size_t page = offset / PAGE_BYTES;
    size_t piece_bytes = MIN(bytes, PAGE_BYTES - offset % PAGE_BYTES);
    if (is_allocated[page] || memcmp(data, ZEROS, piece_bytes) != 0) {
      is_allocated[page] = true;
      memcpy(image + offset, data, piece_bytes);
    }
    offset += piece_bytes;
    data += piece_bytes;
    bytes -= piece_bytes;
  }
}

static message_t *response(request_t *request, int error, const void *body, size_t bytes) {
  struct fuse_out_header header = {
      .len = sizeof header + bytes, .error = -error, .unique = request->unique};
  message_t *message = message_new(header.len);
  memcpy(mempcpy(message->data, &header, sizeof header), body, bytes);
  return message;
}

static void answer(request_t *request, const void *body, size_t bytes) {
  deliver_now(response(request, 0, body, bytes));
}

static void refuse(request_t *request, int error) { deliver_now(response(request, error, "", 0)); }

static void on_read(request_t *request, const struct fuse_read_in *range) {
  uint64_t offset = MIN(range->offset, IMAGE_BYTES);
  answer(request, image + offset, MIN(range->size, IMAGE_BYTES - offset));
}

static void on_write(request_t *request, const struct fuse_write_in *range) {
  if (range->offset + range->size > IMAGE_BYTES) return refuse(request, ENOSPC);
  struct fuse_write_out written = {.size = range->size};
  int64_t due_ns = delay_ns() ? admit_write(range->size) + delay_ns() : 0;
  store(range->offset, (const char *)(range + 1), range->size);
  deliver_at(response(request, 0, &written, sizeof written), due_ns);
}

static void on_request(const void *input, size_t bytes) {
  static const struct fuse_init_out FEATURES = {
      .major = 7, .minor = 31, .flags = FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
      .max_background = REQUESTS_IN_FLIGHT_MAX, .max_write = WRITE_BYTES_MAX,
      .max_pages = WRITE_BYTES_MAX / PAGE_BYTES};
  static const struct fuse_attr_out ATTRIBUTES = {
      .attr_valid = INT32_MAX,
      .attr = {.ino = FUSE_ROOT_ID, .size = IMAGE_BYTES, .mode = S_IFREG | 0600, .nlink = 1}};
  static const struct fuse_open_out OPENED = {.open_flags = FOPEN_DIRECT_IO};

  request_t *request = input;
  if (bytes < sizeof *request || bytes != request->len) errx(1, "the input is not a FUSE request");
  const void *body = request + 1;
  switch (request->opcode) {
  case FUSE_INIT: answer(request, &FEATURES, sizeof FEATURES); break;
  case FUSE_GETATTR: answer(request, &ATTRIBUTES, sizeof ATTRIBUTES); break;
  case FUSE_OPEN: answer(request, &OPENED, sizeof OPENED); break;
  case FUSE_READ: on_read(request, body); break;
  case FUSE_WRITE: on_write(request, body); break;
  case FUSE_FORGET:
  case FUSE_BATCH_FORGET:
  case FUSE_INTERRUPT: break; /* These requests have no response. */
  default: refuse(request, ENOSYS);
  }
}

int main(int argc, char **argv) {
  if (argc != 3) errx(2, "usage: delaydisk IOPS MB_PER_S");
  operations_per_s = positive_number(argv[1]);
  megabytes_per_s = positive_number(argv[2]);
  int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
  image = mmap(NULL, IMAGE_BYTES, PROT_READ | PROT_WRITE, flags, -1, 0);
  if (image == MAP_FAILED) err(1, "mmap");
  /* When memory is low, this process must not wait for writeback to its own disk. The request needs
   * CAP_SYS_RESOURCE, and the disk also works without it. */
  if (prctl(PR_SET_IO_FLUSHER, 1L, 0L, 0L, 0L) && errno != EPERM) err(1, "PR_SET_IO_FLUSHER");
  delay_serve(STDIN_FILENO, on_request);
}
