#include "broker/state/backlog/letter_shares.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/backlog/backlog_refill.h"
#include "broker/state/routing/letters_private.h"

#include <assert.h>

/* A list may have so many empty positions, or one for so many of its bytes.
 * Every listing and replay has to walk over them. */
#define HOLES_MIN      65536U
#define BYTES_PER_HOLE 128U
/* A full list takes from the logins within this part of the largest one. */
#define LARGEST_DIVISOR 8U

struct login {
    uint64_t key;
    uint64_t bytes;
    uint64_t pruned_bytes; /* of those, in the range that is being planned */
    uint32_t oldest;       /* no letter of it precedes this position */
};

struct indexed {
    struct login *login; /* NULL: the letter has left the list */
    uint32_t position;
    uint32_t bytes : 31;
    uint32_t is_pruned : 1;
};

struct letter_shares {
    uint64_t lane;
    uint32_t next; /* the letters before this position are indexed */
    uint32_t goal; /* they must be, up to here, before any is pruned */
    struct indexed *entries; /* in order of position */
    size_t count, cap;
    size_t live;    /* entries with a login */
    uint64_t bytes; /* of those */
    struct u64map logins;
};

/* ---- the index */

void letter_shares_drop(struct machine *m)
{
    struct letter_shares *s = m->letter_shares;
    if (s == NULL) {
        return;
    }
    size_t cursor = 0;
    uint64_t key = 0;
    struct login *login = NULL;
    while ((login = u64map_next(&s->logins, &cursor, &key)) != NULL) {
        mem_free(login);
    }
    u64map_close(&s->logins);
    mem_free(s->entries);
    mem_free(s);
    m->letter_shares = NULL;
}

/* Positions wrap, so they are compared by their distance from the end. */
static uint32_t age_of(const struct letter_shares *s, uint32_t position)
{
    return s->next - position;
}

/* The first entry that does not precede this indexed position. */
static size_t seek(const struct letter_shares *s, uint32_t position)
{
    size_t low = 0;
    size_t high = s->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (age_of(s, s->entries[middle].position) > age_of(s, position)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct indexed *find(const struct letter_shares *s, uint32_t position)
{
    size_t i = seek(s, position);
    return i < s->count && s->entries[i].position == position &&
                   s->entries[i].login != NULL
               ? &s->entries[i]
               : NULL;
}

static bool add_letter(void *ctx, const struct lane_item *item)
{
    struct letter_shares *s = ctx;
    struct letter letter;
    struct bytes name = letter_decode(&letter, 0, item)
                            ? letter.publisher.username
                            : bytes_str("");
    uint64_t key = hash_bytes(name.p, name.len) | 1U;
    struct login *login = u64map_get(&s->logins, key);
    if (login == NULL) {
        login = mem_alloc(sizeof *login);
        *login = (struct login){.key = key, .oldest = item->receipt.position};
        (void)u64map_put(&s->logins, key, login);
    }
    size_t bytes = item->receipt.size + item->record.note.len;
    assert(bytes > 0 && bytes <= INT32_MAX);
    s->entries =
        mem_grow(s->entries, &s->cap, s->count + 1, sizeof *s->entries);
    s->entries[s->count++] =
        (struct indexed){.login = login,
                         .position = item->receipt.position,
                         .bytes = (uint32_t)bytes & INT32_MAX};
    login->bytes += bytes;
    s->bytes += bytes;
    s->live++;
    return true;
}

int letter_shares_index(struct machine *m, const struct lane_read *read,
                        const struct lane_range *range)
{
    struct letter_shares *s = m->letter_shares;
    if (s == NULL || s->lane != range->lane || s->next != range->from) {
        return 0;
    }
    uint32_t covered = 0;
    int rc = lane_read_walk(read, range, add_letter, s, &covered);
    s->next += covered;
    return rc;
}

static void compact(struct letter_shares *s)
{
    size_t kept = 0;
    for (size_t i = 0; i < s->count; i++) {
        if (s->entries[i].login != NULL) {
            s->entries[kept++] = s->entries[i];
        }
    }
    assert(kept == s->live);
    s->count = kept;
}

void letter_shares_note_removal(struct machine *m, const struct lane *lane,
                                uint32_t position)
{
    struct letter_shares *s = m->letter_shares;
    struct indexed *e =
        s != NULL && s->lane == lane->row.key ? find(s, position) : NULL;
    if (e == NULL) {
        return;
    }
    e->login->bytes -= e->bytes;
    if (e->login->bytes == 0) {
        mem_free(u64map_remove(&s->logins, e->login->key));
    }
    e->login = NULL;
    s->bytes -= e->bytes;
    s->live--;
    if (s->live == 0) {
        letter_shares_drop(m);
    } else if (s->live < s->count / 2) {
        compact(s);
    }
}

/* Begins a new index unless there is one that fits the lane. */
static struct letter_shares *index_of(struct machine *m,
                                      const struct lane *lane)
{
    struct letter_shares *s = m->letter_shares;
    if (s != NULL && s->lane == lane->row.key &&
        s->next - lane->front <= lane_span(lane) &&
        (s->next != lane->back || s->live == lane->count)) {
        return s;
    }
    letter_shares_drop(m);
    s = m->letter_shares = mem_zalloc(1, sizeof *s);
    s->lane = lane->row.key;
    s->next = lane->front;
    s->goal = lane->back;
    return s;
}

/* ---- pruning */

struct bounds {
    uint64_t login_max;
    uint64_t excess; /* of the whole list */
    uint64_t large;  /* a login above this pays for the excess */
};

static bool is_above(const struct bounds *b, uint64_t bytes)
{
    return bytes > b->login_max || (b->excess > 0 && bytes > b->large);
}

static bool must_prune(const struct bounds *b, const struct indexed *e)
{
    uint64_t left = e->login->bytes - e->login->pruned_bytes;
    return (left > b->login_max && left > e->bytes) ||
           (b->excess > 0 && left > b->large);
}

static struct login *next_login(const struct letter_shares *s, size_t *cursor)
{
    uint64_t key = 0;
    return u64map_next(&s->logins, cursor, &key);
}

static struct bounds bounds_of(const struct machine *m, const struct lane *lane)
{
    const struct letter_shares *s = m->letter_shares;
    struct bounds b = {
        .login_max = letters_max_bytes(m, lane),
        .excess = max_u64(saturating_sub(s->bytes, letters_total_max_bytes(m)),
                          letters_excess_bytes(m, lane))};
    size_t cursor = 0;
    const struct login *login = NULL;
    while (b.excess > 0 && (login = next_login(s, &cursor)) != NULL) {
        b.large =
            max_u64(b.large, login->bytes - 1 - login->bytes / LARGEST_DIVISOR);
    }
    return b;
}

/* The first entry to prune, or s->count. Linear in the logins. */
static size_t find_first_pruned(struct letter_shares *s, const struct bounds *b)
{
    uint32_t age = 0;
    size_t cursor = 0;
    struct login *login = NULL;
    while ((login = next_login(s, &cursor)) != NULL) {
        login->pruned_bytes = 0;
        if (!is_above(b, login->bytes)) {
            continue;
        }
        size_t i = seek(s, login->oldest);
        while (s->entries[i].login != login) {
            i++;
            assert(i < s->count);
        }
        login->oldest = s->entries[i].position;
        if (must_prune(b, &s->entries[i]) && age_of(s, login->oldest) > age) {
            age = age_of(s, login->oldest);
        }
    }
    return seek(s, s->next - age);
}

static bool plan_pruning(struct machine *m, const struct lane *lane,
                         struct lane_range *range)
{
    struct letter_shares *s = m->letter_shares;
    struct bounds b = bounds_of(m, lane);
    size_t i = find_first_pruned(s, &b);
    if (i == s->count) {
        return false;
    }
    range->from = s->entries[i].position;
    range->purpose = REFILL_PRUNE;
    for (; i < s->count && s->entries[i].position - range->from < ROUND_RECORDS;
         i++) {
        struct indexed *e = &s->entries[i];
        e->is_pruned = e->login != NULL && must_prune(&b, e);
        if (e->login != NULL && e->is_pruned) {
            e->login->pruned_bytes += e->bytes;
            b.excess = saturating_sub(b.excess, e->bytes);
            range->span = e->position - range->from + 1;
        }
    }
    return true;
}

bool letter_shares_prunes(const struct machine *m, uint32_t position)
{
    const struct indexed *e =
        m->letter_shares != NULL ? find(m->letter_shares, position) : NULL;
    return e != NULL && e->is_pruned;
}

static bool has_too_many_holes(const struct machine *m, const struct lane *lane)
{
    return lane_span(lane) - lane->count >
           max_u64(HOLES_MIN, letters_used_bytes(m, lane) / BYTES_PER_HOLE);
}

bool letter_shares_plan(struct machine *m, const struct lane *lane,
                        struct lane_range *range)
{
    assert(letters_are_bounded_by_login(m, lane));
    uint64_t used = letters_used_bytes(m, lane);
    uint64_t max = letters_max_bytes(m, lane);
    if (used > max || letters_excess_bytes(m, lane) > 0) {
        struct letter_shares *s = index_of(m, lane);
        /* A pass indexes the letters up to its goal, prunes, and rotates. So
         * new letters hold up none of these steps. */
        if (s->next == s->goal && plan_pruning(m, lane, range)) {
            return true;
        }
        if (s->next == s->goal && !has_too_many_holes(m, lane)) {
            s->goal = lane->back;
        }
        if (s->next != s->goal) {
            range->from = s->next;
            range->span = s->goal - s->next;
            range->purpose = REFILL_INDEX;
            return true;
        }
    } else if (used < max / 2) {
        letter_shares_drop(m);
    }
    if (!has_too_many_holes(m, lane)) {
        return false;
    }
    range->purpose = REFILL_ROTATE;
    return true;
}
