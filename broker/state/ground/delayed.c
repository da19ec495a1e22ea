#include "broker/state/ground/delayed.h"

#include "base/error.h"
#include "base/hashmap.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/wheel.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/delayed_gone.h"
#include "broker/state/ground/delayed_names.h"
#include "broker/state/ground/delayed_sizes.h"
#include "broker/state/ground/delayed_timeline.h"
#include "broker/state/ground/delayed_value.h"

#include <assert.h>

/* What one call may bring near, and how much is near before it is due. */
#define SLICE       256u
#define SLICE_BYTES (1u << 20)
#define NEAR_MAX    32768u
#define NEAR_BYTES  (32u << 20)
/* Most rows are encoded without growing a buffer of this size. */
#define USUAL_VALUE_BYTES 512u
/* What one call may forget. */
#define FORGET 1024u
/* A larger message is preloaded into the page cache only. */
#define PRELOAD_BYTES_MAX 2048u

/* A message that is in memory: the row's value as it is stored, whose begin
 * changes. */
struct item {
    struct row row;          /* key: id */
    struct wheel_item timer; /* while it is near */
    struct list link;        /* in `unwritten`, or alone */
    uint64_t generation;     /* of the last change */
    bool near;
    uint32_t len;
    uint8_t value[];
};

struct delayed {
    struct rows *rows;
    struct delayed_options opt;
    struct u64map items;   /* those in memory, by id */
    struct list unwritten; /* by generation */
    struct wheel *wheel;   /* of all that are due before `near` */
    struct pair near;
    uint64_t near_bytes;
    /* Of all there are: */
    struct delayed_ids ids;
    struct pairs by_due; /* due, id; without the held ones */
    struct pairs held;   /* due, id */
    struct delayed_names names;
    struct delayed_owners owners;
    struct delayed_holds holds;
    struct delayed_gone gone;
    uint64_t peak;
    /* Of those that are being loaded, to be added all at once. */
    struct loading {
        struct pair *pairs;
        size_t count, cap;
    } loading_due;
    uint64_t bytes;
};

static void encode_row(void *ctx, const struct row *row, struct buf *out)
{
    const struct item *item = container_of(row, const struct item, row);
    buf_add(out, item->value, item->len);
}

/* ---- names */

static struct bytes username_of(struct delayed_owner owner)
{
    return owner.api ? (struct bytes){0} : owner.name;
}

/* ---- life */

struct delayed *delayed_create(struct rows *rs,
                               const struct delayed_options *opt)
{
    struct delayed *d = mem_zalloc(1, sizeof *d);
    d->rows = rs;
    d->opt = *opt;
    d->wheel = wheel_create(0);
    delayed_gone_init(&d->gone, rs, &d->ids);
    list_init(&d->unwritten);
    rows_set_encoder(rs, ROW_DELAYED, encode_row, NULL);
    return d;
}

void delayed_destroy(struct delayed *d)
{
    if (d == NULL) {
        return;
    }
    size_t cursor = 0;
    uint64_t id = 0;
    struct item *item = NULL;
    while ((item = u64map_next(&d->items, &cursor, &id)) != NULL) {
        mem_free(item);
    }
    u64map_close(&d->items);
    mem_free(d->loading_due.pairs);
    delayed_gone_close(&d->gone);
    delayed_ids_close(&d->ids);
    pairs_close(&d->by_due);
    pairs_close(&d->held);
    delayed_holds_close(&d->holds);
    delayed_names_close(&d->names);
    delayed_owners_close(&d->owners);
    wheel_destroy(d->wheel);
    mem_free(d);
}

/* ---- values, wherever they are */

/* False when the state environment is closed. */
static bool stored_value(const struct delayed *d, uint64_t id,
                         struct bytes *out)
{
    assert(d->opt.read != NULL);
    int rc = d->opt.read(d->opt.ctx, ROW_DELAYED, id, out);
    if (rc != 0 && rc != ERR_CLOSED) {
        fatal("state", "delayed message %llx cannot be read: %s",
              (unsigned long long)id, error_text(rc));
    }
    return rc == 0;
}

static bool value_of(const struct delayed *d, uint64_t id, struct bytes *out)
{
    const struct item *item = u64map_get(&d->items, id);
    if (item == NULL) {
        return stored_value(d, id, out);
    }
    *out = bytes_of(item->value, item->len);
    return true;
}

static bool view_of(const struct delayed *d, uint64_t id,
                    struct delayed_view *out)
{
    struct bytes value;
    if (!value_of(d, id, &value)) {
        return false;
    }
    int rc = delayed_value_decode(value, id, out);
    assert(rc == 0);
    return true;
}

static struct item *item_new(struct bytes value)
{
    assert(value.len <= UINT32_MAX);
    struct item *item = mem_alloc(sizeof *item + value.len);
    list_init(&item->link);
    item->generation = 0;
    item->near = false;
    item->len = (uint32_t)value.len;
    memcpy(item->value, value.p, value.len);
    return item;
}

static struct item *item_adopt(struct delayed *d, uint64_t id,
                               struct bytes value)
{
    struct item *item = item_new(value);
    rows_adopt(d->rows, &item->row, ROW_DELAYED, id);
    (void)u64map_put(&d->items, id, item);
    return item;
}

/* One that is there comes into memory, if it is not. */
static struct item *item_of(struct delayed *d, uint64_t id)
{
    struct item *item = u64map_get(&d->items, id);
    if (item == NULL) {
        struct bytes value;
        bool open = stored_value(d, id, &value);
        assert(open);
        item = item_adopt(d, id, value);
    }
    return item;
}

static void item_free(struct delayed *d, struct item *item)
{
    list_remove(&item->link);
    (void)u64map_remove(&d->items, item->row.key);
    mem_free(item);
}

static uint64_t due_of(const struct item *item)
{
    struct reader r = reader_of(bytes_of(item->value, LEFT_AT));
    return reader_u64(&r);
}

/* Its row has changed: it stays until a checkpoint has it. */
static void item_changed(struct delayed *d, struct item *item)
{
    item->generation = rows_generation(d->rows);
    list_remove(&item->link);
    list_push_back(&d->unwritten, &item->link);
}

/* ---- near and far */

static void item_near(struct delayed *d, struct item *item)
{
    assert(!item->near);
    item->near = true;
    d->near_bytes += item->len;
    wheel_add(d->wheel, &item->timer, due_of(item), item->row.key);
}

static void item_far(struct delayed *d, struct item *item)
{
    if (item->near) {
        item->near = false;
        d->near_bytes -= item->len;
        wheel_remove(d->wheel, &item->timer);
    }
}

/* Among the others by its due time, which is new. */
static void item_place(struct delayed *d, struct item *item)
{
    const struct pair p = {due_of(item), item->row.key};
    pairs_add(&d->by_due, p);
    if (pair_before(p, d->near)) {
        item_near(d, item);
    }
}

/* Brings the next ones near, up to a due time; true when there are more. */
static bool approach(struct delayed *d, uint64_t until_ms)
{
    struct pairs_pos pos = pairs_seek(&d->by_due, d->near);
    const struct pair *p = pairs_at(&d->by_due, pos);
    uint64_t bytes = d->near_bytes;
    for (size_t n = 0; p != NULL && p->high <= until_ms; n++) {
        if (n == SLICE || d->near_bytes - bytes >= SLICE_BYTES) {
            d->near = *p;
            return true;
        }
        item_near(d, item_of(d, p->low));
        pos = pairs_next(&d->by_due, pos);
        p = pairs_at(&d->by_due, pos);
    }
    const struct pair end = {until_ms, UINT64_MAX};
    d->near = pair_before(d->near, end) ? end : d->near;
    return false;
}

static struct pair pair_after(const struct pairs *s, struct pair after)
{
    struct pairs_pos pos = pairs_seek(s, after);
    const struct pair *p = pairs_at(s, pos);
    if (p != NULL && !pair_before(after, *p)) {
        p = pairs_at(s, pairs_next(s, pos));
    }
    return p != NULL ? *p : PAIR_LAST;
}

struct pair delayed_upcoming(const struct delayed *d, struct pair after)
{
    return pair_after(&d->by_due, after);
}

bool delayed_first(struct delayed *d, uint64_t until_ms,
                   struct delayed_view *out)
{
    struct wheel_item *timer = wheel_first(d->wheel, until_ms);
    if (timer == NULL &&
        delayed_upcoming(d, (struct pair){0}).high <= until_ms) {
        (void)approach(d, until_ms);
        timer = wheel_first(d->wheel, until_ms);
    }
    if (timer == NULL) {
        return false;
    }
    /* Removing the message will need its slot, which is seldom cached. */
    u64map_prefetch(&d->items, timer->order);
    const struct item *item = container_of(timer, struct item, timer);
    int rc = delayed_value_decode(bytes_of(item->value, item->len),
                                  timer->order, out);
    assert(rc == 0);
    return true;
}

/* Those that a checkpoint has, unless they are near; true when more wait. */
static bool forget(struct delayed *d)
{
    uint64_t written = rows_written(d->rows);
    for (size_t n = 0; !list_empty(&d->unwritten);) {
        struct item *item = container_of(d->unwritten.next, struct item, link);
        if (item->generation > written) {
            return false;
        }
        if (n == FORGET) {
            return true;
        }
        n += item->generation != 0; /* preloaded ones must not pile up */
        list_remove(&item->link);
        if (!item->near) {
            item_free(d, item);
        }
    }
    return false;
}

static bool has_room_near(const struct delayed *d)
{
    return wheel_count(d->wheel) < NEAR_MAX && d->near_bytes < NEAR_BYTES;
}

bool delayed_step(struct delayed *d, uint64_t now_ms, uint64_t near_ms)
{
    if (d->opt.read == NULL) {
        return false;
    }
    bool more = has_room_near(d) && approach(d, now_ms + near_ms);
    more |= forget(d);
    u64map_shrink(&d->items);
    more |= delayed_gone_step(&d->gone, now_ms);
    more |= delayed_ids_step(&d->ids);
    return more;
}

/* ---- reading ahead */

bool delayed_any_on_disk(const struct delayed *d)
{
    return d->items.count < delayed_count(d);
}

bool delayed_is_on_disk(const struct delayed *d, uint64_t id)
{
    return u64map_get(&d->items, id) == NULL && delayed_ids_has(&d->ids, id);
}

uint64_t delayed_named_on_disk(const struct delayed *d, struct bytes username,
                               struct bytes name)
{
    struct name_search s = delayed_names_of_user(&d->names, username, name);
    uint64_t id = name_search_next(&s);
    return id != 0 && u64map_get(&d->items, id) == NULL ? id : 0;
}

void delayed_prefetch_name(struct delayed *d, struct delayed_owner owner,
                           struct bytes name)
{
    delayed_names_prefetch(&d->names, username_of(owner), name);
}

void delayed_prefetch_removal(struct delayed *d, const struct delayed_view *v)
{
    pairs_prefetch(&d->by_due, (struct pair){v->due_ms, v->id});
    pairs_prefetch(&d->ids.all, (struct pair){v->id, 0});
}

void delayed_approaching(const struct delayed *d, uint64_t until_ms,
                         struct buf *ids)
{
    if (!delayed_any_on_disk(d) || !has_room_near(d)) {
        return;
    }
    uint64_t mean_bytes = d->bytes / delayed_count(d);
    struct pairs_pos pos = pairs_seek(&d->by_due, d->near);
    for (size_t n = 0; n < SLICE && n * mean_bytes < SLICE_BYTES; n++) {
        const struct pair *p = pairs_at(&d->by_due, pos);
        if (p == NULL || p->high > until_ms) {
            return;
        }
        if (u64map_get(&d->items, p->low) == NULL) {
            buf_add_u64(ids, p->low);
        }
        pos = pairs_next(&d->by_due, pos);
    }
}

size_t delayed_preload(struct delayed *d, uint64_t id)
{
    struct bytes value = {0};
    if (u64map_get(&d->items, id) == NULL && stored_value(d, id, &value) &&
        value.len <= PRELOAD_BYTES_MAX) {
        list_push_front(&d->unwritten, &item_adopt(d, id, value)->link);
    }
    return value.len;
}

/* ---- changes */

static bool id_rises(const struct delayed *d, uint64_t id)
{
    const struct pair *last = pairs_last(&d->ids.all);
    return last == NULL || last->high < id;
}

static void add_id(struct delayed *d, const struct delayed_view *v)
{
    const struct delayed_fields fields = {.topic = v->message.topic,
                                          .name = delayed_short_name(v->name),
                                          .client_id = v->client_id,
                                          .username = v->username};
    delayed_ids_add(&d->ids, v->id, &fields);
    delayed_value_charge(d->rows, v, 1);
}

void delayed_add(struct delayed *d, const struct delayed_view *v)
{
    assert(id_rises(d, v->id));
    u64map_prefetch(&d->items, v->id);
    struct buf value = {0};
    (void)buf_reserve(&value, USUAL_VALUE_BYTES);
    delayed_value_encode(&value, v);
    struct item *item = item_new(buf_bytes(&value));
    buf_close(&value);
    rows_add(d->rows, &item->row, ROW_DELAYED, v->id);
    rows_resize(d->rows, &item->row, item->len);
    add_id(d, v);
    (void)u64map_put(&d->items, v->id, item);
    delayed_owners_add(&d->owners, delayed_owner_of(v), v->id,
                       delayed_repeats(v));
    d->peak = delayed_count(d) > d->peak ? delayed_count(d) : d->peak;
    d->bytes += item->len;
    item_changed(d, item);
    item_place(d, item);
    uint64_t namesake = v->name.len > 0 ? delayed_names_add(&d->names, v) : 0;
    if (namesake != 0) {
        struct delayed_view other;
        bool open = view_of(d, namesake, &other);
        assert(open);
        delayed_names_share(&d->names, &other);
    }
}

/* Takes it out of the indexes that go by its due time, and ends its hold.
 * Returns a view of it. */
static struct delayed_view item_unplace(struct delayed *d, struct item *item)
{
    struct delayed_view v;
    int rc = delayed_value_decode(bytes_of(item->value, item->len),
                                  item->row.key, &v);
    assert(rc == 0);
    item_far(d, item);
    struct delayed_hold hold;
    bool held = v.hold.len > 0 && delayed_hold_decode(&hold, v.hold);
    bool there = pairs_remove(held ? &d->held : &d->by_due,
                              (struct pair){v.due_ms, v.id});
    assert(there);
    if (held) {
        delayed_holds_remove(&d->holds, v.id, &hold);
        rows_touch(d->rows, &item->row);
        item->value[FLAGS_AT] &= (uint8_t)~FLAG_HELD;
        item->len -= (uint32_t)v.hold.len;
        d->bytes -= v.hold.len;
    }
    return v;
}

/* Returns the item that replaces this one, which must not be near. */
static struct item *item_rewrite(struct delayed *d, struct item *old,
                                 struct bytes value)
{
    struct item *item = item_new(value);
    rows_touch(d->rows, &old->row);
    item->row = old->row; /* and it takes that row's place in the dirty list */
    list_push_back(&old->row.link, &item->row.link);
    list_remove(&old->row.link);
    rows_resize(d->rows, &item->row, item->len);
    d->bytes = d->bytes - old->len + item->len;
    item_free(d, old);
    (void)u64map_put(&d->items, item->row.key, item);
    return item;
}

void delayed_hold(struct delayed *d, uint64_t id,
                  const struct delayed_hold *hold)
{
    struct item *item = item_of(d, id);
    pairs_add(&d->held, (struct pair){item_unplace(d, item).due_ms, id});
    delayed_holds_add(&d->holds, id, hold);
    struct buf value = {0};
    buf_add(&value, item->value, item->len);
    value.data[FLAGS_AT] |= FLAG_HELD;
    delayed_hold_encode(&value, hold);
    item_changed(d, item_rewrite(d, item, buf_bytes(&value)));
    buf_close(&value);
}

static bool defers_deletion(const struct delayed *d, const struct item *item)
{
    return d->opt.read != NULL && d->opt.level != NULL &&
           *d->opt.level >= REMOVALS_LEVEL &&
           item->len <= REMOVALS_ROW_BYTES_MAX &&
           !removals_is_urgent(d->gone.removals);
}

void delayed_remove(struct delayed *d, uint64_t id)
{
    struct item *item = item_of(d, id);
    const struct delayed_view v = item_unplace(d, item);
    if (v.name.len > 0) {
        delayed_names_remove(&d->names, &v);
    }
    delayed_owners_remove(&d->owners, delayed_owner_of(&v), id,
                          delayed_repeats(&v));
    delayed_value_charge(d->rows, &v, -1);
    d->bytes -= item->len;
    if (defers_deletion(d, item) && rows_abandon(&item->row)) {
        delayed_gone_add(&d->gone, id, item->len);
    } else {
        delayed_ids_remove(&d->ids, id, false);
        rows_remove(d->rows, &item->row);
    }
    item_free(d, item);
}

static void item_move(struct delayed *d, struct item *item, uint64_t due_ms)
{
    (void)item_unplace(d, item);
    struct buf due = {.data = item->value, .cap = LEFT_AT};
    buf_add_u64(&due, due_ms);
    item_place(d, item);
    item_changed(d, item);
}

void delayed_move(struct delayed *d, uint64_t id, uint64_t due_ms)
{
    struct item *item = item_of(d, id);
    rows_touch(d->rows, &item->row);
    item_move(d, item, due_ms);
}

void delayed_set_on_calendar(struct delayed *d, uint64_t id, bool on_calendar)
{
    struct item *item = item_of(d, id);
    rows_touch(d->rows, &item->row);
    item->value[FLAGS_AT] &= (uint8_t)~FLAG_CALENDAR;
    item->value[FLAGS_AT] |= on_calendar ? FLAG_CALENDAR : 0;
    item_changed(d, item);
}

void delayed_repeat(struct delayed *d, uint64_t id, uint64_t due_ms)
{
    struct item *item = item_of(d, id);
    rows_touch(d->rows, &item->row);
    struct buf value = {.data = item->value, .len = item->len};
    struct reader r = reader_of(bytes_of(item->value + LEFT_AT, 4));
    uint32_t left = reader_u32(&r);
    assert(left != 1);
    buf_put_u32_at(&value, LEFT_AT, left == 0 ? 0 : left - 1);
    item_move(d, item, due_ms);
}

/* ---- reading */

uint64_t delayed_count(const struct delayed *d)
{
    return delayed_ids_count(&d->ids);
}

uint64_t delayed_bytes(const struct delayed *d)
{
    return d->bytes;
}

struct delayed_sizes delayed_sizes(const struct delayed *d)
{
    return (struct delayed_sizes){d->by_due.count, d->held.count,
                                  d->names.by_name.count};
}

struct delayed_timeline delayed_timeline(const struct delayed *d)
{
    return (struct delayed_timeline){&d->by_due, &d->held};
}

struct pair delayed_timeline_next(const struct delayed *d, struct pair after)
{
    struct pair held = pair_after(&d->held, after);
    struct pair upcoming = delayed_upcoming(d, after);
    return pair_before(held, upcoming) ? held : upcoming;
}

bool delayed_get(const struct delayed *d, uint64_t id, struct delayed_view *out)
{
    return delayed_ids_has(&d->ids, id) && view_of(d, id, out);
}

bool delayed_find(const struct delayed *d, struct bytes username,
                  struct bytes name, struct delayed_view *out)
{
    struct name_search s = delayed_names_of_user(&d->names, username, name);
    uint64_t id = 0;
    while ((id = name_search_next(&s)) != 0) {
        if (view_of(d, id, out) && bytes_equal(out->username, username) &&
            bytes_equal(out->name, name)) {
            return true;
        }
    }
    return false;
}

bool delayed_find_owned(const struct delayed *d, struct delayed_owner owner,
                        struct bytes name, delayed_accept_fn *accepts,
                        const void *ctx, struct delayed_view *out)
{
    struct name_search s =
        delayed_names_of_user(&d->names, username_of(owner), name);
    uint64_t id = 0;
    while ((id = name_search_next(&s)) != 0) {
        if (view_of(d, id, out) &&
            delayed_owner_equal(delayed_owner_of(out), owner) &&
            bytes_equal(delayed_short_name(out->name),
                        delayed_short_name(name)) &&
            accepts(ctx, out)) {
            return true;
        }
    }
    return false;
}

bool delayed_has_namesake(const struct delayed *d, struct bytes name,
                          struct bytes topic, delayed_accept_fn *accepts,
                          const void *ctx)
{
    struct name_search s = delayed_names_with_topic(&d->names, name, topic);
    unsigned left = DELAYED_NAMESAKES_MAX;
    uint64_t id = 0;
    while (left > 0 && (id = name_search_next(&s)) != 0) {
        struct delayed_view v;
        if (view_of(d, id, &v) && bytes_equal(v.message.topic, topic) &&
            bytes_equal(delayed_short_name(v.name), name)) {
            if (accepts(ctx, &v)) {
                return true;
            }
            left--;
        }
    }
    return false;
}

bool delayed_find_unique(const struct delayed *d, struct bytes name,
                         struct delayed_view *out)
{
    struct name_search s = delayed_names_of_anyone(&d->names, name);
    uint64_t id = name_search_next(&s);
    return id != 0 && name_search_next(&s) == 0 && view_of(d, id, out) &&
           bytes_equal(delayed_short_name(out->name), name);
}

const struct delayed_owners *delayed_owners(const struct delayed *d)
{
    return &d->owners;
}

const struct delayed_holds *delayed_holds(const struct delayed *d)
{
    return &d->holds;
}

struct delayed_ids *delayed_ids(struct delayed *d)
{
    return &d->ids;
}

struct removals *delayed_removals(struct delayed *d)
{
    return d->gone.removals;
}

uint64_t delayed_reset_peak(struct delayed *d)
{
    uint64_t peak = delayed_count(d) > d->peak ? delayed_count(d) : d->peak;
    d->peak = 0;
    return peak;
}

void delayed_list(const struct delayed *d, uint64_t after, delayed_visit_fn *fn,
                  void *ctx)
{
    const struct pairs *all = &d->ids.all;
    const struct pair *p = NULL;
    struct delayed_view v;
    for (struct pairs_pos pos = pairs_seek(all, (struct pair){after, 0});
         (p = pairs_at(all, pos)) != NULL; pos = pairs_next(all, pos)) {
        if (p->high > after && p->low != DELAYED_GONE &&
            !(view_of(d, p->high, &v) && fn(ctx, &v))) {
            return;
        }
    }
}

void delayed_density(const struct delayed *d, uint64_t from_ms,
                     uint64_t width_ms, uint64_t *counts, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct pair begin = {.high = from_ms + i * width_ms};
        const struct pair end = {.high = begin.high + width_ms};
        counts[i] = pairs_between(&d->by_due, begin, end) +
                    pairs_between(&d->held, begin, end);
    }
}

/* ---- rows */

static void loading_add(struct loading *l, struct pair p)
{
    l->pairs = mem_grow(l->pairs, &l->cap, l->count + 1, sizeof *l->pairs);
    l->pairs[l->count++] = p;
}

static void loading_end(struct loading *l, struct pairs *to)
{
    pairs_add_all(to, l->pairs, l->count);
    mem_free(l->pairs);
    *l = (struct loading){0};
}

bool delayed_decode(struct bytes value, uint64_t id, struct delayed_view *out)
{
    return delayed_value_decode(value, id, out) == 0;
}

int delayed_load(struct delayed *d, uint64_t id, struct bytes value)
{
    struct delayed_view v;
    if (delayed_value_decode(value, id, &v) != 0 || !id_rises(d, id)) {
        return ERR_CORRUPT;
    }
    if (removals_lists(d->gone.removals, id)) {
        delayed_ids_add(&d->ids, id, NULL);
        return 0;
    }
    struct delayed_hold hold;
    if (v.hold.len == 0) {
        loading_add(&d->loading_due, (struct pair){v.due_ms, id});
    } else if (delayed_hold_decode(&hold, v.hold) &&
               delayed_holds_message(&d->holds, hold.turn) == 0) {
        pairs_add(&d->held, (struct pair){v.due_ms, id});
        delayed_holds_add(&d->holds, id, &hold);
    } else {
        return ERR_CORRUPT;
    }
    add_id(d, &v);
    if (v.name.len > 0) {
        delayed_names_load(&d->names, &v);
    }
    delayed_owners_add(&d->owners, delayed_owner_of(&v), id,
                       delayed_repeats(&v));
    d->bytes += value.len;
    if (d->opt.read == NULL) {
        (void)item_adopt(d, id, value);
    }
    return 0;
}

void delayed_loaded(struct delayed *d)
{
    removals_loaded(d->gone.removals);
    loading_end(&d->loading_due, &d->by_due);
    delayed_names_loaded(&d->names);
}

void delayed_rows(const struct delayed *d, rows_visit_fn *fn, void *ctx)
{
    struct pairs_pos pos = {0};
    const struct pair *p = NULL;
    while ((p = pairs_at(&d->ids.all, pos)) != NULL) {
        struct bytes value;
        const struct item *item = u64map_get(&d->items, p->high);
        if (item != NULL) {
            fn(ctx, &item->row);
        } else if (p->low != DELAYED_GONE && stored_value(d, p->high, &value)) {
            struct item *copy = item_new(value);
            rows_adopt(d->rows, &copy->row, ROW_DELAYED, p->high);
            fn(ctx, &copy->row);
            mem_free(copy);
        }
        pos = pairs_next(&d->ids.all, pos);
    }
}
