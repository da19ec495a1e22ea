#include "broker/state/ground/delayed_ids.h"

#include "base/hash.h"

#include <assert.h>

/* The parts of a signature. Topics and names are often unique. */
#define TOPIC_BITS    UINT64_C(0xffffff0000000000)
#define NAME_BITS     UINT64_C(0x000000fffff00000)
#define CLIENT_BITS   UINT64_C(0x00000000000ffc00)
#define USERNAME_BITS UINT64_C(0x00000000000003fe)
#define PENDING_BIT   UINT64_C(0x0000000000000001)

#define SCAN_BLOCKS 128u /* that one call scans */
/* Entries of by_topic that one call visits, or adds at least. */
#define INDEX_SLICE 1024u
/* Building the index gets about as much time as the scans that lack it. */
#define INDEX_PER_SCAN  96u
#define INDEX_SLICE_MAX 12288u
/* Fewer searches are an operator's, and are not worth the memory. */
#define SEARCHES_BEFORE_INDEX 100u

static uint64_t part(struct bytes field, uint64_t bits)
{
    return field.len == 0 ? 0 : hash_bytes(field.p, field.len) & bits;
}

static uint64_t signature_of(const struct delayed_fields *f)
{
    return part(f->topic, TOPIC_BITS) | part(f->name, NAME_BITS) |
           part(f->client_id, CLIENT_BITS) | part(f->username, USERNAME_BITS) |
           PENDING_BIT;
}

static struct pair topic_entry(struct pair entry)
{
    return (struct pair){entry.low & TOPIC_BITS, entry.high};
}

static struct pairs_pos seek(const struct delayed_ids *ids, uint64_t id)
{
    return pairs_seek(&ids->all, (struct pair){id, 0});
}

void delayed_ids_add(struct delayed_ids *ids, uint64_t id,
                     const struct delayed_fields *fields)
{
    struct pair entry = {id,
                         fields != NULL ? signature_of(fields) : DELAYED_GONE};
    pairs_add(&ids->all, entry);
    if (fields == NULL) {
        ids->gone++;
    } else if (id < ids->indexed_below) {
        pairs_add(&ids->by_topic, topic_entry(entry));
    }
}

void delayed_ids_remove(struct delayed_ids *ids, uint64_t id, bool row_stays)
{
    struct pairs_pos pos = seek(ids, id);
    const struct pair *entry = pairs_at(&ids->all, pos);
    assert(entry != NULL && entry->high == id && entry->low != DELAYED_GONE);
    if (id < ids->indexed_below) {
        bool indexed = pairs_remove(&ids->by_topic, topic_entry(*entry));
        assert(indexed);
    }
    if (row_stays) {
        pairs_set_low(&ids->all, pos, DELAYED_GONE);
        ids->gone++;
    } else {
        (void)pairs_remove(&ids->all, *entry);
    }
}

void delayed_ids_purge(struct delayed_ids *ids, uint64_t id)
{
    bool gone = pairs_remove(&ids->all, (struct pair){id, DELAYED_GONE});
    assert(gone);
    ids->gone--;
}

size_t delayed_ids_count(const struct delayed_ids *ids)
{
    return ids->all.count - ids->gone;
}

bool delayed_ids_has(const struct delayed_ids *ids, uint64_t id)
{
    return delayed_ids_matches(
        ids, (struct delayed_pattern){PENDING_BIT, PENDING_BIT}, id);
}

struct delayed_pattern delayed_ids_pattern(struct delayed_ids *ids,
                                           const struct delayed_fields *wanted)
{
    if (wanted->topic.p != NULL &&
        ids->topic_searches < SEARCHES_BEFORE_INDEX) {
        ids->topic_searches++;
    }
    uint64_t mask = PENDING_BIT;
    mask |= wanted->topic.p != NULL ? TOPIC_BITS : 0;
    mask |= wanted->name.p != NULL ? NAME_BITS : 0;
    mask |= wanted->client_id.p != NULL ? CLIENT_BITS : 0;
    mask |= wanted->username.p != NULL ? USERNAME_BITS : 0;
    return (struct delayed_pattern){mask, signature_of(wanted) & mask};
}

bool delayed_ids_matches(const struct delayed_ids *ids,
                         struct delayed_pattern pattern, uint64_t id)
{
    const struct pair *entry = pairs_at(&ids->all, seek(ids, id));
    return entry != NULL && entry->high == id &&
           (entry->low & pattern.mask) == pattern.bits;
}

static enum delayed_search search_index(const struct delayed_ids *ids,
                                        struct delayed_pattern pattern,
                                        uint64_t *cursor)
{
    const struct pair from = {pattern.bits & TOPIC_BITS, *cursor + 1};
    struct pairs_pos pos = pairs_seek(&ids->by_topic, from);
    for (size_t n = 0; n < INDEX_SLICE; n++) {
        const struct pair *entry = pairs_at(&ids->by_topic, pos);
        if (entry == NULL || entry->high != from.high) {
            return DELAYED_SEARCH_ENDED;
        }
        *cursor = entry->low;
        if (delayed_ids_matches(ids, pattern, entry->low)) {
            return DELAYED_SEARCH_FOUND;
        }
        pos = pairs_next(&ids->by_topic, pos);
    }
    return DELAYED_SEARCH_PAUSED;
}

static enum delayed_search search_all(const struct delayed_ids *ids,
                                      struct delayed_pattern pattern,
                                      uint64_t *cursor)
{
    struct pairs_pos pos = seek(ids, *cursor + 1);
    for (size_t n = 0; n < SCAN_BLOCKS; n++) {
        size_t count = 0;
        const struct pair *run = pairs_run(&ids->all, &pos, &count);
        if (run == NULL) {
            return DELAYED_SEARCH_ENDED;
        }
        for (size_t i = 0; i < count; i++) {
            if ((run[i].low & pattern.mask) == pattern.bits) {
                *cursor = run[i].high;
                return DELAYED_SEARCH_FOUND;
            }
        }
        *cursor = run[count - 1].high;
    }
    return DELAYED_SEARCH_PAUSED;
}

enum delayed_search delayed_ids_search(struct delayed_ids *ids,
                                       struct delayed_pattern pattern,
                                       uint64_t *cursor)
{
    if (*cursor == UINT64_MAX) {
        return DELAYED_SEARCH_ENDED;
    }
    /* Messages that are told apart by name often share one topic. */
    bool by_topic = (pattern.mask & (TOPIC_BITS | NAME_BITS)) == TOPIC_BITS;
    if (by_topic && ids->indexed_below == UINT64_MAX) {
        return search_index(ids, pattern, cursor);
    }
    ids->topic_scans += by_topic;
    return search_all(ids, pattern, cursor);
}

uint64_t delayed_ids_skip(const struct delayed_ids *ids, uint64_t *cursor,
                          uint64_t max)
{
    if (*cursor == UINT64_MAX) {
        return 0;
    }
    struct pairs_pos pos = seek(ids, *cursor + 1);
    const struct pair *run = NULL;
    size_t count = 0;
    uint64_t passed = 0;
    for (size_t n = 0; n < SCAN_BLOCKS && passed < max &&
                       (run = pairs_run(&ids->all, &pos, &count)) != NULL;
         n++) {
        size_t i = 0;
        for (; i < count && passed < max; i++) {
            passed += run[i].low != DELAYED_GONE;
        }
        *cursor = run[i - 1].high;
    }
    return passed;
}

bool delayed_ids_step(struct delayed_ids *ids)
{
    size_t slice = ids->topic_scans * INDEX_PER_SCAN;
    slice = slice < INDEX_SLICE ? INDEX_SLICE : slice;
    slice = slice > INDEX_SLICE_MAX ? INDEX_SLICE_MAX : slice;
    ids->topic_scans = 0;
    if (ids->topic_searches < SEARCHES_BEFORE_INDEX ||
        ids->indexed_below == UINT64_MAX) {
        return false;
    }
    struct pairs_pos pos = seek(ids, ids->indexed_below);
    const struct pair *entry = pairs_at(&ids->all, pos);
    for (size_t n = 0; entry != NULL && n < slice; n++) {
        if (entry->low != DELAYED_GONE) {
            pairs_add(&ids->by_topic, topic_entry(*entry));
        }
        pos = pairs_next(&ids->all, pos);
        entry = pairs_at(&ids->all, pos);
    }
    ids->indexed_below = entry != NULL ? entry->high : UINT64_MAX;
    return entry != NULL;
}

void delayed_ids_close(struct delayed_ids *ids)
{
    pairs_close(&ids->all);
    pairs_close(&ids->by_topic);
}
