/* For LD_PRELOAD: limits writes to snapshot files to about 40 MB/s while the file $SLOW_SNAPSHOTS exists. */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { BYTES_PER_MICROSECOND = 40 };

ssize_t write(int fd, const void *bytes, size_t length) {
    const char *flag = getenv("SLOW_SNAPSHOTS");
    if (length > 4096 && flag && access(flag, F_OK) == 0) {
        char link[64], path[4096] = "";
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        const char *name = readlink(link, path, sizeof path - 1) > 0 ? strrchr(path, '/') : NULL;
        if (name && (strstr(name, "snapshot") || strstr(name, "received")))
            usleep(length / BYTES_PER_MICROSECOND);
    }
    return syscall(SYS_write, fd, bytes, length);
}
