#include "broker/state/timeouts/settlements.h"

#include "base/hash.h"

#include <assert.h>

/* The entries for replaced settlements. OLDER only counts while the name's
 * latest end is not a settlement. Their digests are stored. */
enum slot { NEWER = 1, OLDER = 2 };

static struct name_digest digest_of_slot(struct name_digest name,
                                         enum slot slot)
{
    const uint8_t number = (uint8_t)slot;
    return (struct name_digest){hash_stable(name.low, &number, 1), name.high};
}

/* A move must not prolong a settlement, so a slot stores the original expiry in
 * place of a schedule. `settled_by` is 0 if the slot is empty. */
static struct name_end slot_get(const struct ended *e, struct name_digest name,
                                enum slot slot, uint64_t now_ms)
{
    struct name_end end = ended_get(e, digest_of_slot(name, slot), now_ms);
    end.until_ms = end.schedule;
    return now_ms <= end.until_ms ? end : (struct name_end){0};
}

static void slot_put(struct ended *e, struct delayed_owner owner,
                     struct name_digest digest, struct name_end end,
                     uint64_t now_ms)
{
    assert(end.settled_by != 0);
    end.schedule = end.until_ms;
    end.subject = 0;
    ended_put(e, owner, digest, end, now_ms);
}

void settlements_preserve(struct ended *e, struct delayed_owner owner,
                          struct name_digest name, struct name_end next,
                          uint64_t now_ms)
{
    const struct name_end last = ended_get(e, name, now_ms);
    if (last.settled_by == 0 || last.settled_by == next.settled_by) {
        return;
    }
    const struct name_end before = slot_get(e, name, NEWER, now_ms);
    if (next.settled_by == 0 && before.settled_by != 0) {
        slot_put(e, owner, digest_of_slot(name, OLDER), before, now_ms);
    }
    slot_put(e, owner, digest_of_slot(name, NEWER), last, now_ms);
}

bool settlements_contain(const struct ended *e, struct name_digest name,
                         uint64_t settled_by, uint64_t now_ms)
{
    const struct name_end last = ended_get(e, name, now_ms);
    if (last.state == TIMEOUT_UNKNOWN || settled_by == 0) {
        return false;
    }
    uint64_t other = last.settled_by != 0
                         ? last.settled_by
                         : slot_get(e, name, OLDER, now_ms).settled_by;
    return settled_by == other ||
           settled_by == slot_get(e, name, NEWER, now_ms).settled_by;
}

void settlements_rows_to_read(const struct ended *e, struct name_digest name,
                              struct buf *keys)
{
    (void)ended_rows_to_read(e, digest_of_slot(name, NEWER), keys);
    (void)ended_rows_to_read(e, digest_of_slot(name, OLDER), keys);
}
