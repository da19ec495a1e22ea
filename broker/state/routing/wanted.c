/* The lists of messages that a subscriber outside the log wants. */
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/route.h"

void machine_note_wanted(const struct machine *m, uint64_t id,
                         struct bytes topic, struct buf *list)
{
    if (m->opt.is_wanted != NULL && m->opt.is_wanted(m->opt.ctx, topic)) {
        buf_add_uvarint(list, id);
    }
}

/* The list is in the order of publishing, so the search goes on from the last
 * id that was found. */
bool machine_is_wanted(struct bytes *wanted, uint64_t id)
{
    struct reader r = reader_of(*wanted);
    while (!r.failed && reader_left(&r) > 0) {
        if (reader_uvarint(&r) == id && !r.failed) {
            *wanted = reader_bytes(&r, reader_left(&r));
            return true;
        }
    }
    return false;
}
