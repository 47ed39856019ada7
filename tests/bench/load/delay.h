/* The event loop of delaynet and delaydisk. It reads messages from a device and writes the
 * responses back when they are due. SIGRTMIN sets the delay to the signal's value, in
 * microseconds. There is no delay before the first signal, so warming up is fast. */
#pragma once
#include <stddef.h>
#include <stdint.h>

enum { INPUT_BYTES_MAX = 512 << 10, NS_PER_US = 1000, NS_PER_S = 1000000000 };

typedef struct message {
  struct message *next;
  int64_t due_ns;
  size_t bytes;
  char data[];
} message_t;

int64_t now_ns(void);
int64_t delay_ns(void);
/* Parses a command-line argument, or exits with code 2. */
int64_t positive_number(const char *text);

message_t *message_new(size_t bytes);
/* Both functions free the message. Delayed messages are delivered in the order of the calls. */
void deliver_now(message_t *message);
void deliver_at(message_t *message, int64_t due_ns);

/* Prints "ready", and then serves the device until the kernel removes it. */
void delay_serve(int device, void (*on_input)(const void *input, size_t bytes));
