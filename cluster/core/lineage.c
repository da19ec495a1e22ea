#include "cluster/core/lineage.h"

#include "base/hash.h"

#define NONCE_UPGRADED UINT64_C(1)
#define NONCE_PRESENT  UINT64_C(2)

uint64_t lineage_make_nonce(uint64_t random, bool upgraded)
{
    return random << 2 | NONCE_PRESENT | (upgraded ? NONCE_UPGRADED : 0);
}

bool lineage_excludes(uint64_t nonce, uint64_t disk_nonce, bool disk_used)
{
    if (nonce == 0 || nonce == disk_nonce) {
        return false;
    }
    return disk_nonce != 0 || (disk_used && (nonce & NONCE_UPGRADED) == 0);
}

bool lineage_note(struct lineage *l, uint64_t term, uint64_t index,
                  struct bytes entry)
{
    if (l->nonce == 0 ||
        (l->count > 0 && l->epochs[l->count - 1].term == term)) {
        return false;
    }
    if (l->count == LINEAGE_EPOCHS_MAX) {
        l->count--;
        memmove(l->epochs, l->epochs + 1, l->count * sizeof *l->epochs);
    }
    l->epochs[l->count++] = (struct epoch){
        .term = term,
        .index = index,
        .hash = hash_stable(0, entry.p, entry.len),
    };
    return true;
}

static bool contains(const struct lineage *l, const struct epoch *e)
{
    for (size_t i = 0; i < l->count; i++) {
        if (l->epochs[i].index == e->index) {
            return l->epochs[i].term == e->term && l->epochs[i].hash == e->hash;
        }
    }
    return false;
}

/* Whether `l` lacks an epoch of `other` in the range that it covers. */
static bool lacks_epoch(const struct lineage *l, uint64_t applied,
                        const struct lineage *other)
{
    for (size_t i = 0; l->count > 0 && i < other->count; i++) {
        const struct epoch *e = &other->epochs[i];
        if (e->index >= l->epochs[0].index && e->index <= applied &&
            !contains(l, e)) {
            return true;
        }
    }
    return false;
}

bool lineage_forked(const struct lineage *a, uint64_t a_applied,
                    const struct lineage *b, uint64_t b_applied)
{
    return lacks_epoch(a, a_applied, b) || lacks_epoch(b, b_applied, a);
}

void lineage_encode(const struct lineage *l, struct buf *out)
{
    buf_add_u64(out, l->nonce);
    buf_add_u8(out, (uint8_t)l->count);
    for (size_t i = 0; i < l->count; i++) {
        buf_add_u64(out, l->epochs[i].term);
        buf_add_u64(out, l->epochs[i].index);
        buf_add_u64(out, l->epochs[i].hash);
    }
}

void lineage_decode(struct lineage *l, struct reader *in)
{
    *l = (struct lineage){0};
    if (reader_left(in) == 0) {
        return;
    }
    l->nonce = reader_u64(in);
    size_t count = reader_u8(in);
    if (count > LINEAGE_EPOCHS_MAX) {
        in->failed = true;
        return;
    }
    for (; l->count < count; l->count++) {
        struct epoch *e = &l->epochs[l->count];
        e->term = reader_u64(in);
        e->index = reader_u64(in);
        e->hash = reader_u64(in);
    }
}
