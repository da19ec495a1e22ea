#include "broker/state/ground/delayed_holds.h"

#include <assert.h>

void delayed_hold_encode(struct buf *out, const struct delayed_hold *hold)
{
    assert(hold->count > 0 && hold->count <= HOLD_RECEIVERS_MAX);
    buf_add_uvarint(out, hold->turn);
    for (uint32_t i = 0; i < hold->count; i++) {
        buf_add_uvarint(out, hold->receivers[i]);
    }
}

bool delayed_hold_decode(struct delayed_hold *out, struct bytes encoded)
{
    struct reader r = reader_of(encoded);
    *out = (struct delayed_hold){.turn = reader_uvarint(&r)};
    while (!r.failed && reader_left(&r) > 0 &&
           out->count < HOLD_RECEIVERS_MAX) {
        uint64_t receiver = reader_uvarint(&r);
        r.failed |= receiver == 0;
        for (uint32_t i = 0; i < out->count; i++) {
            r.failed |= out->receivers[i] == receiver;
        }
        out->receivers[out->count++] = receiver;
    }
    return reader_done(&r) && out->turn != 0 && out->count > 0;
}

void delayed_holds_add(struct delayed_holds *h, uint64_t id,
                       const struct delayed_hold *hold)
{
    pairs_add(&h->by_turn, (struct pair){hold->turn, id});
    for (uint32_t i = 0; i < hold->count; i++) {
        pairs_add(&h->lists, (struct pair){hold->receivers[i], hold->turn});
    }
}

void delayed_holds_remove(struct delayed_holds *h, uint64_t id,
                          const struct delayed_hold *hold)
{
    bool found = pairs_remove(&h->by_turn, (struct pair){hold->turn, id});
    for (uint32_t i = 0; i < hold->count; i++) {
        found &= pairs_remove(&h->lists,
                              (struct pair){hold->receivers[i], hold->turn});
    }
    assert(found);
}

void delayed_holds_close(struct delayed_holds *h)
{
    pairs_close(&h->lists);
    pairs_close(&h->by_turn);
}

uint64_t delayed_holds_oldest(const struct delayed_holds *h)
{
    const struct pair *p = pairs_first(&h->by_turn);
    return p != NULL ? p->low : 0;
}

static const struct pair *first_from(const struct pairs *s, uint64_t high,
                                     uint64_t low)
{
    return pairs_at(s, pairs_seek(s, (struct pair){high, low}));
}

uint64_t delayed_holds_next_receiver(const struct delayed_holds *h,
                                     uint64_t after)
{
    const struct pair *p = first_from(&h->lists, after, UINT64_MAX);
    return p != NULL ? p->high : 0;
}

uint64_t delayed_holds_next_turn(const struct delayed_holds *h,
                                 uint64_t receiver, uint64_t after)
{
    const struct pair *p = first_from(&h->lists, receiver, after + 1);
    return p != NULL && p->high == receiver ? p->low : 0;
}

uint64_t delayed_holds_message(const struct delayed_holds *h, uint64_t turn)
{
    const struct pair *p = first_from(&h->by_turn, turn, 0);
    return p != NULL && p->high == turn ? p->low : 0;
}
