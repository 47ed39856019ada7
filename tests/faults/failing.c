/* A preloaded library that lets calls of one kind fail, from the n-th on. The process ends with the
 * thread that started it.
 *
 * FAIL=CALL:ERRNO:FIRST:TIMES   counts from 1, over all threads
 * FAIL_MARK=FILE                is made when the first call fails, so that a sweep knows its end
 * FAIL_WHILE=FILE               calls are counted, and fail, only while this file is there
 *
 * The CALL `direct` gives no error: open ignores O_DIRECT, as some filesystems do.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <unistd.h>

static char wanted[32];
static int with;
static long first, times;
static atomic_long count;

__attribute__((constructor)) static void read_wish(void) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    const char *wish = getenv("FAIL");
    if (wish == NULL || sscanf(wish, "%31[^:]:%d:%ld:%ld", wanted, &with, &first, &times) != 4)
        wanted[0] = 0;
}

/* Whether this call is to fail. */
static int fails(const char *call) {
    if (strcmp(call, wanted) != 0) return 0;
    const char *switched = getenv("FAIL_WHILE");
    if (switched != NULL && syscall(SYS_faccessat, AT_FDCWD, switched, F_OK) != 0) return 0;
    long number = atomic_fetch_add(&count, 1) + 1;
    if (number < first || number - first >= times) return 0;
    const char *mark = getenv("FAIL_MARK");
    if (number == first && mark != NULL) {
        long fd = syscall(SYS_openat, AT_FDCWD, mark, O_CREAT | O_WRONLY, 0644);
        if (fd >= 0) syscall(SYS_close, fd);
    }
    errno = with;
    return 1;
}

#define CALL(type, group, name, parameters, arguments)                                  \
    type name parameters {                                                              \
        static type(*real) parameters;                                                  \
        if (real == NULL) real = (type(*) parameters)dlsym(RTLD_NEXT, #name);           \
        if (fails(group)) return (type)-1;                                              \
        return real arguments;                                                          \
    }

#define OPEN(name, parameters, arguments)                                               \
    int name parameters {                                                               \
        static int (*real)(int, const char *, int, mode_t);                             \
        if (real == NULL)                                                               \
            real = (int (*)(int, const char *, int, mode_t))dlsym(RTLD_NEXT, "openat"); \
        mode_t mode = 0;                                                                \
        if (flags & (O_CREAT | O_TMPFILE)) {                                            \
            va_list rest;                                                               \
            va_start(rest, flags);                                                      \
            mode = va_arg(rest, mode_t);                                                \
            va_end(rest);                                                               \
        }                                                                               \
        if (fails("direct")) flags &= ~O_DIRECT;                                        \
        if (fails("open")) return -1;                                                   \
        return real arguments;                                                          \
    }

OPEN(open, (const char *path, int flags, ...), (AT_FDCWD, path, flags, mode))
OPEN(open64, (const char *path, int flags, ...), (AT_FDCWD, path, flags, mode))

CALL(ssize_t, "pwrite", pwrite64, (int fd, const void *data, size_t bytes, off64_t at), (fd, data, bytes, at))
CALL(ssize_t, "pread", pread64, (int fd, void *data, size_t bytes, off64_t at), (fd, data, bytes, at))
CALL(ssize_t, "read", read, (int fd, void *data, size_t bytes), (fd, data, bytes))
CALL(ssize_t, "write", write, (int fd, const void *data, size_t bytes), (fd, data, bytes))
CALL(int, "fsync", fsync, (int fd), (fd))
CALL(int, "fsync", fdatasync, (int fd), (fd))
CALL(int, "sync_file_range", sync_file_range, (int fd, off64_t from, off64_t bytes, unsigned flags), (fd, from, bytes, flags))
CALL(int, "fallocate", fallocate, (int fd, int mode, off_t from, off_t bytes), (fd, mode, from, bytes))
CALL(int, "rename", rename, (const char *from, const char *to), (from, to))
CALL(int, "unlink", unlink, (const char *path), (path))
CALL(int, "mkdir", mkdir, (const char *path, mode_t mode), (path, mode))
CALL(int, "socket", socket, (int domain, int type, int protocol), (domain, type, protocol))
CALL(int, "accept", accept4, (int fd, struct sockaddr *from, socklen_t *bytes, int flags), (fd, from, bytes, flags))
CALL(int, "connect", connect, (int fd, const struct sockaddr *to, socklen_t bytes), (fd, to, bytes))
CALL(ssize_t, "send", send, (int fd, const void *data, size_t bytes, int flags), (fd, data, bytes, flags))
CALL(ssize_t, "send", writev, (int fd, const struct iovec *parts, int count), (fd, parts, count))
CALL(ssize_t, "recv", readv, (int fd, const struct iovec *parts, int count), (fd, parts, count))
CALL(ssize_t, "recv", recv, (int fd, void *data, size_t bytes, int flags), (fd, data, bytes, flags))
CALL(int, "epoll_ctl", epoll_ctl, (int epoll, int op, int fd, struct epoll_event *event), (epoll, op, fd, event))

/* Whether the descriptor is that of a file in a data directory. */
static int is_data(int fd) {
    char link[32], path[4096] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    return fd >= 0 && readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/zk-agent/") != NULL;
}

/* Only maps of data files fail: Rust's runtime aborts when it gets no map for a signal stack. While the
 * sweep tests pread they all fail, so that the server falls back to pread for every read. */
void *mmap64(void *at, size_t bytes, int protection, int flags, int fd, off64_t from) {
    if (is_data(fd) && strcmp(wanted, "pread") == 0) return errno = ENODEV, MAP_FAILED;
    if (is_data(fd) && fails("mmap")) return MAP_FAILED;
    return (void *)syscall(SYS_mmap, at, bytes, protection, flags, fd, from);
}

/* Only MADV_POPULATE_READ (22) fails, which reads the pages of a map. */
int madvise(void *at, size_t bytes, int advice) {
    return advice == 22 && fails("madvise") ? -1 : syscall(SYS_madvise, at, bytes, advice);
}

int getaddrinfo(const char *host, const char *service, const struct addrinfo *hints, struct addrinfo **found) {
    static int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    if (real == NULL) real = (int (*)(const char *, const char *, const struct addrinfo *, struct addrinfo **))dlsym(RTLD_NEXT, "getaddrinfo");
    return fails("getaddrinfo") ? -with : real(host, service, hints, found);
}

int pthread_create(pthread_t *thread, const pthread_attr_t *how, void *(*run)(void *), void *with_what) {
    static int (*real)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
    if (real == NULL) real = (int (*)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *))dlsym(RTLD_NEXT, "pthread_create");
    return fails("pthread_create") ? with : real(thread, how, run, with_what);
}
