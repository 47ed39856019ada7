/* Creates a TUN device that returns every packet after a delay. It never drops or reorders packets,
 * and does not limit the bandwidth. driver/delays.py routes the traffic between servers to it. */
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

#include "delay.h"

static void on_packet(const void *packet, size_t bytes) {
  message_t *message = message_new(bytes);
  deliver_at(message, now_ns() + delay_ns());
  memcpy(message->data, packet, bytes);
}

int main(int argc, char **argv) {
  if (argc != 2) errx(2, "usage: delaynet DEVICE_NAME");
  struct ifreq interface = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  snprintf(interface.ifr_name, sizeof interface.ifr_name, "%s", argv[1]);
  int device = open("/dev/net/tun", O_RDWR);
  if (device < 0 || ioctl(device, TUNSETIFF, &interface)) err(1, "/dev/net/tun");
  delay_serve(device, on_packet);
}
