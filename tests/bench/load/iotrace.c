/* A preloaded library that records a server's socket, disk and poll calls for driver/trace.py.
 *
 * IOTRACE_FILE names a file that all traced processes map. The driver creates it, turns recording
 * on and off, and reads it. A record costs a few system calls, which is far less than ptrace. */
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* driver/timeline.py has the same numbers and fields. */
enum { RECEIVE, SEND, DISK_WRITE, DISK_SYNC, POLL };

typedef struct {
  int64_t kind, process, thread, result, local_port, remote_port;
  int64_t began_ns, ended_ns;
  /* These are the totals of the thread. */
  int64_t began_cpu_ns, ended_cpu_ns, page_faults;
} call_t;

static struct {
  _Atomic int64_t is_recording, count;
  call_t calls[];
} *trace;
static int64_t calls_max;

__attribute__((constructor)) static void map_trace(void) {
  const char *path = getenv("IOTRACE_FILE");
  if (!path) errx(2, "set IOTRACE_FILE");
  struct stat status;
  int file = open(path, O_RDWR);
  if (file < 0 || fstat(file, &status)) err(1, "%s", path);
  trace = mmap(NULL, status.st_size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, file, 0);
  if (trace == MAP_FAILED) err(1, "mmap");
  close(file);
  calls_max = (status.st_size - sizeof *trace) / sizeof(call_t);
}

static int64_t clock_ns(clockid_t clock) {
  struct timespec time;
  clock_gettime(clock, &time);
  return time.tv_sec * INT64_C(1000000000) + time.tv_nsec;
}

/* The ports stay 0 unless the file is a TCP socket. IPv6 has its port at the same offset. */
static void find_ports(int file, call_t *call) {
  struct sockaddr_in local = {0}, remote = {0};
  if (getsockname(file, (struct sockaddr *)&local, &(socklen_t){sizeof local}) ||
      getpeername(file, (struct sockaddr *)&remote, &(socklen_t){sizeof remote}) ||
      (local.sin_family != AF_INET && local.sin_family != AF_INET6))
    return;
  call->local_port = ntohs(local.sin_port);
  call->remote_port = ntohs(remote.sin_port);
}

static long traced(int kind, long number, int file, long second, long third, long fourth) {
  if (!trace || !trace->is_recording) return syscall(number, file, second, third, fourth, 0L, 0L);
  call_t call = {.kind = kind, .process = getpid(), .thread = gettid()};
  call.began_cpu_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID);
  call.began_ns = clock_ns(CLOCK_MONOTONIC);
  call.result = syscall(number, file, second, third, fourth, 0L, 0L);
  int error = errno;
  call.ended_ns = clock_ns(CLOCK_MONOTONIC);
  call.ended_cpu_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID);

  struct rusage usage;
  getrusage(RUSAGE_THREAD, &usage);
  call.page_faults = usage.ru_minflt + usage.ru_majflt;
  if (kind == RECEIVE || kind == SEND) find_ports(file, &call);
  int64_t index = trace->count++;
  if (index < calls_max) trace->calls[index] = call;
  errno = error;
  return call.result;
}

ssize_t recv(int file, void *data, size_t bytes, int flags) {
  return traced(RECEIVE, SYS_recvfrom, file, (long)data, bytes, flags);
}

ssize_t send(int file, const void *data, size_t bytes, int flags) {
  return traced(SEND, SYS_sendto, file, (long)data, bytes, flags);
}

ssize_t sendmsg(int file, const struct msghdr *message, int flags) {
  return traced(SEND, SYS_sendmsg, file, (long)message, flags, 0);
}

ssize_t writev(int file, const struct iovec *pieces, int count) {
  return traced(SEND, SYS_writev, file, (long)pieces, count, 0);
}

ssize_t pwrite(int file, const void *data, size_t bytes, off_t offset) {
  return traced(DISK_WRITE, SYS_pwrite64, file, (long)data, bytes, offset);
}

ssize_t pwrite64(int file, const void *data, size_t bytes, off64_t offset) {
  return traced(DISK_WRITE, SYS_pwrite64, file, (long)data, bytes, offset);
}

int fdatasync(int file) { return traced(DISK_SYNC, SYS_fdatasync, file, 0, 0, 0); }

int epoll_wait(int file, struct epoll_event *events, int count, int timeout_ms) {
  return traced(POLL, SYS_epoll_pwait, file, (long)events, count, timeout_ms);
}
