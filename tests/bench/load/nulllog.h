/* The null server's log. With `-m ensemble` the server is a follower, and two more processes are
 * its leader and another follower. They exchange the packets of a write and sync it, and no more. */
#pragma once
#include "wire.h"

void log_open(void);
void log_append(slice_t request);
/* Returns when all that was appended is committed. */
void log_commit(void);
/* One round trip, if there is a leader. */
void ask_leader(void);
