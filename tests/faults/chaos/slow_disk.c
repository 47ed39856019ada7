/* A preloaded library that delays every call that waits for stable storage.
 *
 * DISK_LATENCY_FILE names a file with the delay in milliseconds. A waiting call reads the file repeatedly, so a
 * stall is a very long delay that ends when the file changes.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { STEP_MS = 10 };

static long latency_ms(void) {
    const char *path = getenv("DISK_LATENCY_FILE");
    int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    char text[32] = "";
    ssize_t length = read(fd, text, sizeof text - 1);
    close(fd);
    return length > 0 ? atol(text) : 0;
}

static void wait_for_disk(void) {
    for (long waited_ms = 0; waited_ms < latency_ms(); waited_ms += STEP_MS)
        usleep(STEP_MS * 1000);
}

int fsync(int fd) {
    wait_for_disk();
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    wait_for_disk();
    return syscall(SYS_fdatasync, fd);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    if (fcntl(fd, F_GETFL) & O_DSYNC)
        wait_for_disk();
    return syscall(SYS_pwrite64, fd, bytes, count, offset);
}
