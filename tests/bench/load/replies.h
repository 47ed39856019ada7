/* Checks replies against their requests. A wrong reply ends the process. */
#pragma once
#include "wire.h"

typedef struct {
  int32_t xid, op;
  /* The key of a get, the length of a created path, or the number of children or operations. */
  uint32_t expected;
  double began_s;
} request_t;

/* `reply` begins after the xid. */
void check_reply(const request_t *request, int32_t xid, slice_t reply);
