/* Adds requests to a session, without sending them. A key stands for its value. */
#pragma once
#include "client.h"

void request_read(session_t *session, int op, const char *path, bool watch, uint32_t expected);
void request_set(session_t *session, const char *path, uint32_t key);
void request_create(session_t *session, const char *path, uint32_t key, int flags);
void request_delete(session_t *session, const char *path);
/* Applies OP_SET or OP_CREATE to `count` znodes of the data set. */
void request_multi(session_t *session, int op, int count, uint32_t (*next_key)(void));
