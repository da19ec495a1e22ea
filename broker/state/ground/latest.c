#include "broker/state/ground/latest.h"

#include "base/mem.h"
#include "broker/state/ground/digest.h"
#include "broker/state/ground/store/row_list.h"

#include <assert.h>

enum {
    LOST_PLACE = 1U << 0,
    IS_OBSOLETE = 1U << 1,
    HAS_LETTER = 1U << 2,
    HAS_NEWER = 1U << 3,
    IS_KEPT = 1U << 4,
    ALL_FLAGS = LOST_PLACE | IS_OBSOLETE | HAS_LETTER | HAS_NEWER | IS_KEPT,
};

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct latest_key *key =
        container_of(row, const struct latest_key, row);
    (void)ctx;
    buf_add_u8(out, (key->lost_place ? LOST_PLACE : 0) |
                        (key->is_obsolete ? IS_OBSOLETE : 0) |
                        (key->letter != 0 ? HAS_LETTER : 0) |
                        (key->newer != NULL ? HAS_NEWER : 0) |
                        (key->is_kept ? IS_KEPT : 0));
    buf_add_u64(out, key->digest.high);
    buf_add_u64(out, key->digest.low);
    buf_add_uvarint(out, key->group);
    buf_add_uvarint(out, key->newest);
    buf_add_uvarint(out, key->born);
    buf_add_uvarint(out, key->letters_from);
    buf_add_uvarint(out, key->record);
    buf_add_u8(out, key->on_disk);
    if (key->letter != 0) {
        buf_add_uvarint(out, key->letter);
    }
    if (key->newer != NULL) {
        const struct group_origin *origin = &key->newer->origin;
        buf_add_uvarint(out, key->newer->body->row.key);
        buf_add_u8(out, (uint8_t)origin->node);
        buf_add_u32(out, origin->publisher);
        buf_add_uvarint(out, origin->due_ms);
        buf_add_uvarint(out, origin->marks.set);
    }
}

void latest_init(struct latest *all, struct rows *rs)
{
    *all = (struct latest){.rows = rs};
    rows_set_encoder(rs, ROW_LATEST, encode, NULL);
}

void latest_close(struct latest *all)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct latest_key *key = NULL;
    while ((key = u64map_next(&all->by_id, &cursor, &id)) != NULL) {
        mem_free(key->newer);
        mem_free(key);
    }
    u64map_close(&all->by_id);
    u64map_close(&all->by_digest);
    ordered_close(&all->reviews);
    ordered_close(&all->lettered);
    ordered_close(&all->kept);
}

/* Dead letters belong to the name, which a later group can have again. */
struct pair latest_digest(const struct group *g, struct bytes topic)
{
    return digest_of((struct delayed_owner){.name = g->name}, g->filter, topic);
}

static void insert(struct latest *all, struct latest_key *key)
{
    const void *before = u64map_put(&all->by_id, key->row.key, key);
    assert(before == NULL);
    if (!key->is_obsolete) {
        before = u64map_put(&all->by_digest, key->digest.low, key);
        assert(before == NULL);
    }
    if (key->letter != 0) {
        row_list_set(&all->lettered, &key->row, true);
    }
}

struct latest_key *latest_add(struct latest *all, uint64_t id, uint64_t group,
                              struct pair digest)
{
    struct latest_key *key = mem_zalloc(1, sizeof *key);
    key->digest = digest;
    key->group = group;
    rows_add(all->rows, &key->row, ROW_LATEST, id);
    insert(all, key);
    return key;
}

struct latest_key *latest_get(const struct latest *all, uint64_t id)
{
    return id != 0 ? u64map_get(&all->by_id, id) : NULL;
}

struct latest_key *latest_find(const struct latest *all, struct pair digest)
{
    return u64map_get(&all->by_digest, digest.low);
}

void latest_make_obsolete(struct latest *all, struct latest_key *key)
{
    latest_set_letter(all, key, 0);
    if (!key->is_obsolete) {
        key->is_obsolete = true;
        (void)u64map_remove(&all->by_digest, key->digest.low);
    }
}

void latest_set_letter(struct latest *all, struct latest_key *key,
                       uint64_t letter)
{
    rows_touch(all->rows, &key->row);
    key->letter = letter;
    row_list_set(&all->lettered, &key->row, letter != 0);
}

static bool is_born_before(const void *element, const void *other)
{
    const struct latest_key *a = element;
    const struct latest_key *b = other;
    return a->born != b->born ? a->born < b->born : a->row.key < b->row.key;
}

static void list_kept(struct latest *all, struct latest_key *key)
{
    struct ordered_pos pos = ordered_seek(&all->kept, is_born_before, key);
    assert((ordered_at(&all->kept, pos) == key) != key->is_kept);
    if (key->is_kept) {
        ordered_insert(&all->kept, pos, key);
    } else {
        ordered_remove(&all->kept, pos);
    }
}

void latest_set_kept(struct latest *all, struct latest_key *key, bool is_kept)
{
    if (key->is_kept != is_kept) {
        rows_touch(all->rows, &key->row);
        key->is_kept = is_kept;
        list_kept(all, key);
    }
}

void latest_forget_records(struct latest *all)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct latest_key *key = NULL;
    while ((key = u64map_next(&all->by_id, &cursor, &id)) != NULL) {
        rows_touch(all->rows, &key->row);
        key->on_disk = 0;
    }
}

void latest_remove(struct latest *all, struct latest_key *key)
{
    assert(key->newer == NULL);
    latest_make_obsolete(all, key);
    latest_set_kept(all, key, false);
    row_list_set(&all->reviews, &key->row, false);
    (void)u64map_remove(&all->by_id, key->row.key);
    rows_remove(all->rows, &key->row);
    mem_free(key);
}

/* ---- loading */

static struct latest_job decode_newer(struct reader *r, struct bodies *bodies)
{
    struct latest_job job = {.body = bodies_resolve(bodies, reader_uvarint(r))};
    job.origin.node = reader_u8(r);
    job.origin.publisher = reader_u32(r);
    job.origin.due_ms = reader_uvarint(r);
    job.origin.marks.set = reader_uvarint(r);
    r->failed |= job.origin.node > INT8_MAX;
    return job;
}

struct latest_key *latest_load(struct latest *all, struct bodies *bodies,
                               uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    unsigned flags = reader_u8(&r);
    struct latest_key key = {.lost_place = (flags & LOST_PLACE) != 0,
                             .is_obsolete = (flags & IS_OBSOLETE) != 0,
                             .is_kept = (flags & IS_KEPT) != 0};
    key.digest.high = reader_u64(&r);
    key.digest.low = reader_u64(&r);
    key.group = reader_uvarint(&r);
    key.newest = reader_uvarint(&r);
    key.born = reader_uvarint(&r);
    key.letters_from = reader_uvarint(&r);
    key.record = reader_uvarint(&r);
    key.on_disk = reader_u8(&r);
    key.letter = (flags & HAS_LETTER) != 0 ? reader_uvarint(&r) : 0;
    bool has_newer = (flags & HAS_NEWER) != 0;
    const struct latest_job newer =
        has_newer ? decode_newer(&r, bodies) : (struct latest_job){0};
    if (!reader_done(&r) || flags > ALL_FLAGS || id == 0 ||
        (key.is_kept && has_newer) ||
        (key.is_obsolete ? has_newer : latest_find(all, key.digest) != NULL)) {
        return NULL;
    }
    key.newer = has_newer ? mem_dup(&newer, sizeof newer) : NULL;
    struct latest_key *loaded = mem_dup(&key, sizeof key);
    rows_adopt(all->rows, &loaded->row, ROW_LATEST, id);
    insert(all, loaded);
    if (loaded->is_kept) {
        list_kept(all, loaded);
    }
    return loaded;
}

void latest_rows(const struct latest *all, rows_visit_fn *fn, void *ctx)
{
    size_t cursor = 0;
    uint64_t id = 0;
    const struct latest_key *key = NULL;
    while ((key = u64map_next(&all->by_id, &cursor, &id)) != NULL) {
        fn(ctx, &key->row);
    }
}
