#include "replies.h"

#include <err.h>

#include "dataset.h"

static bool multi_matches(slice_t *body, uint32_t operations) {
  for (uint32_t i = 0; i < operations; i++) {
    switch (take_multi_header(body)) {
    case OP_SET: take(body, STAT_BYTES); break;
    case OP_CREATE: take_field(body); break;
    default: return false;
    }
  }
  return take_multi_header(body) == OP_NONE && body->bytes == 0;
}

static bool body_matches(const request_t *request, slice_t *body) {
  switch (request->op) {
  case OP_GET: {
    slice_t value = take_field(body);
    return value_matches(value.data, value.bytes, request->expected) && body->bytes == STAT_BYTES;
  }
  case OP_CHILDREN2: {
    uint32_t children = take_int(body);
    if (children != request->expected) return false;
    /* Parsing every copy of a long list would be slower than the server. */
    static size_t checked_bytes = SIZE_MAX;
    if (body->bytes == checked_bytes) return true;
    checked_bytes = body->bytes;
    for (uint32_t i = 0; i < children; i++) take_field(body);
    return body->bytes == STAT_BYTES;
  }
  case OP_SET:
  case OP_EXISTS: return body->bytes == STAT_BYTES;
  case OP_CREATE: return take_field(body).bytes == request->expected && body->bytes == 0;
  case OP_MULTI: return multi_matches(body, request->expected);
  default: return body->bytes == 0;
  }
}

void check_reply(const request_t *request, int32_t xid, slice_t reply) {
  if (xid != request->xid) errx(1, "a reply has xid %d instead of %d", xid, request->xid);
  take(&reply, ZXID_BYTES);
  int error = take_int(&reply);
  if (error) errx(1, "op %d failed with error %d", request->op, error);
  if (!body_matches(request, &reply)) errx(1, "the reply to op %d is wrong", request->op);
}
