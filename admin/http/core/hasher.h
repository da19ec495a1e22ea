/* The thread that hashes passwords. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_HASHER_H
#define ADMIN_HTTP_CORE_HASHER_H

#include "base/inbox.h"

struct hasher;

struct hasher *hasher_start(void);
/* Accepts a struct exchange_call; see job_hasher(). */
struct inbox *hasher_inbox(struct hasher *h);
/* Jobs that were already posted complete first. */
void hasher_stop(struct hasher *h);

#endif
