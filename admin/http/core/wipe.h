/* Frees buffers that held passwords or their hashes. */
#ifndef ADMIN_HTTP_CORE_WIPE_H
#define ADMIN_HTTP_CORE_WIPE_H

#include "base/bytes.h"

/* Overwrites the content and frees the buffer, which is then empty. */
static inline void buf_wipe(struct buf *b)
{
    if (b->data != NULL) {
        explicit_bzero(b->data, b->len);
    }
    buf_close(b);
    *b = (struct buf){0};
}

#endif
