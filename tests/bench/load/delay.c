#include "delay.h"

#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

/* TCP's windows and the loop device's queue depth limit the length of this queue. */
static message_t *queue_head, **queue_tail = &queue_head;
static int served_device;
static volatile sig_atomic_t delay_us;

int64_t now_ns(void) {
  struct timespec time;
  if (clock_gettime(CLOCK_MONOTONIC, &time)) err(1, "clock_gettime");
  return (int64_t)time.tv_sec * NS_PER_S + time.tv_nsec;
}

int64_t delay_ns(void) { return (int64_t)delay_us * NS_PER_US; }

int64_t positive_number(const char *text) {
  char *end;
  int64_t value = strtoll(text, &end, 10);
  if (*end || value < 1 || value > INT32_MAX)
    errx(2, "%s: give a number from 1 to %d", text, INT32_MAX);
  return value;
}

message_t *message_new(size_t bytes) {
  message_t *message = malloc(sizeof *message + bytes);
  if (!message) err(1, "malloc");
  *message = (message_t){.bytes = bytes};
  return message;
}

void deliver_now(message_t *message) {
  /* FUSE returns ENOENT if the request has been canceled. */
  if (write(served_device, message->data, message->bytes) < 0 && errno != ENOENT) err(1, "write");
  free(message);
}

void deliver_at(message_t *message, int64_t due_ns) {
  message->due_ns = due_ns;
  *queue_tail = message;
  queue_tail = &message->next;
}

/* Returns the time until the next message is due, or 0 if the queue is empty. */
static int64_t deliver_due_messages(void) {
  while (queue_head) {
    message_t *message = queue_head;
    int64_t wait_ns = message->due_ns - now_ns();
    if (wait_ns > 0) return wait_ns;
    queue_head = message->next;
    deliver_now(message);
  }
  queue_tail = &queue_head;
  return 0;
}

static void set_delay(int signal_number, siginfo_t *info, void *context) {
  (void)signal_number;
  (void)context;
  delay_us = info->si_value.sival_int;
}

void delay_serve(int device, void (*on_input)(const void *input, size_t bytes)) {
  static _Alignas(max_align_t) char input[INPUT_BYTES_MAX];
  served_device = device;
  struct sigaction action = {.sa_sigaction = set_delay, .sa_flags = SA_SIGINFO | SA_RESTART};
  if (fcntl(device, F_SETFL, O_NONBLOCK) || prctl(PR_SET_TIMERSLACK, 1L) ||
      sigaction(SIGRTMIN, &action, NULL))
    err(1, "cannot set up the event loop");
  puts("ready");
  fflush(stdout);
  for (;;) {
    int64_t wait_ns = deliver_due_messages();
    struct timespec timeout = {.tv_sec = wait_ns / NS_PER_S, .tv_nsec = wait_ns % NS_PER_S};
    struct pollfd readable = {.fd = device, .events = POLLIN};
    int ready = ppoll(&readable, 1, wait_ns ? &timeout : NULL, NULL);
    if (ready < 0 && errno != EINTR) err(1, "ppoll");
    if (ready < 1) continue;
    ssize_t bytes = read(device, input, sizeof input);
    if (bytes > 0) on_input(input, bytes);
    else if (bytes == 0 || errno == ENODEV || errno == ECONNABORTED) return;
    else if (errno != EAGAIN && errno != ENOENT) err(1, "read");
  }
}
