#include "broker/state/ground/retained.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/retained_gone.h"
#include "broker/state/ground/store/ordered.h"

#include <assert.h>

struct retained {
    struct rows *rows;
    struct bodies *bodies;
    const uint32_t *level;
    struct retained_gone gone;
    struct hashmap by_topic;
    struct ordered topics;           /* items, by the levels of their topics */
    struct retained_item **expiring; /* binary heap by (expires_ms, id) */
    size_t expiring_len;
    size_t expiring_cap;
    uint64_t bytes;
};

static struct bytes topic_of(const struct retained_item *item)
{
    return message_topic(item->body->message);
}

static uint64_t expires_of(const struct retained_item *item)
{
    return item->body->message->expires_ms;
}

static void encode_retained(void *ctx, const struct row *row, struct buf *out)
{
    const struct retained_item *item =
        container_of(row, const struct retained_item, row);
    buf_add_u64(out, item->body->row.key);
    buf_add_u64(out, item->set_index);
    if (item->holder != NULL) {
        holder_id_encode(out, holder_id_of(item->holder));
    }
}

struct retained *retained_create(struct rows *rs, struct bodies *bodies,
                                 const uint32_t *level)
{
    struct retained *r = mem_zalloc(1, sizeof *r);
    r->rows = rs;
    r->bodies = bodies;
    r->level = level;
    retained_gone_init(&r->gone, rs, bodies);
    rows_set_encoder(rs, ROW_RETAINED, encode_retained, NULL);
    return r;
}

void retained_destroy(struct retained *r)
{
    if (r == NULL) {
        return;
    }
    for (struct ordered_pos pos = ordered_first();
         ordered_at(&r->topics, pos) != NULL;
         pos = ordered_next(&r->topics, pos)) {
        mem_free(ordered_at(&r->topics, pos));
    }
    ordered_close(&r->topics);
    hashmap_close(&r->by_topic);
    retained_gone_close(&r->gone);
    mem_free(r->expiring);
    mem_free(r);
}

/* ---- the order of topics: level by level, so that whatever lies below a level
 * is one run. As bytes: the end comes first, then '/', then all others. */

static int compare_topics(struct bytes a, struct bytes b)
{
    size_t shorter = a.len < b.len ? a.len : b.len;
    size_t i = 0;
    while (i < shorter && a.p[i] == b.p[i]) {
        i++;
    }
    if (i == shorter) {
        return a.len == b.len ? 0 : a.len < b.len ? -1 : 1;
    }
    unsigned left = a.p[i] == '/' ? 0 : a.p[i] + 1u;
    unsigned right = b.p[i] == '/' ? 0 : b.p[i] + 1u;
    return left < right ? -1 : 1;
}

static bool before_topic(const void *element, const void *key)
{
    const struct bytes *topic = key;
    return compare_topics(topic_of(element), *topic) < 0;
}

static bool upto_topic(const void *element, const void *key)
{
    const struct bytes *topic = key;
    return compare_topics(topic_of(element), *topic) <= 0;
}

static bool is_below(struct bytes topic, struct bytes level)
{
    return topic.len > level.len && topic.p[level.len] == '/' &&
           (level.len == 0 || memcmp(topic.p, level.p, level.len) == 0);
}

/* Up to the end of what lies below the topic `key`. */
static bool upto_subtree(const void *element, const void *key)
{
    const struct bytes *level = key;
    struct bytes topic = topic_of(element);
    return compare_topics(topic, *level) <= 0 || is_below(topic, *level);
}

/* ---- those that expire */

static bool expires_before(const struct retained_item *a,
                           const struct retained_item *b)
{
    uint64_t left = expires_of(a);
    uint64_t right = expires_of(b);
    return left != right ? left < right : a->row.key < b->row.key;
}

static void heap_set(struct retained *r, size_t at, struct retained_item *item)
{
    r->expiring[at] = item;
    item->expiry_at = at + 1;
}

/* Finds the place of `item` from `at` upwards, or else downwards. */
static void heap_sift(struct retained *r, size_t at, struct retained_item *item)
{
    struct retained_item **heap = r->expiring;
    while (at > 0 && expires_before(item, heap[(at - 1) / 2])) {
        heap_set(r, at, heap[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    for (;;) {
        size_t child = 2 * at + 1;
        if (child + 1 < r->expiring_len &&
            expires_before(heap[child + 1], heap[child])) {
            child++;
        }
        if (child >= r->expiring_len || !expires_before(heap[child], item)) {
            break;
        }
        heap_set(r, at, heap[child]);
        at = child;
    }
    heap_set(r, at, item);
}

static void expiry_watch(struct retained *r, struct retained_item *item)
{
    item->expiry_at = 0;
    if (expires_of(item) == 0) {
        return;
    }
    if (r->expiring_len == r->expiring_cap) {
        r->expiring =
            mem_grow(r->expiring, &r->expiring_cap, r->expiring_len + 1,
                     sizeof(struct retained_item *));
    }
    r->expiring_len++;
    heap_sift(r, r->expiring_len - 1, item);
}

static void expiry_forget(struct retained *r, struct retained_item *item)
{
    if (item->expiry_at == 0) {
        return;
    }
    size_t at = item->expiry_at - 1;
    assert(at < r->expiring_len && r->expiring[at] == item);
    item->expiry_at = 0;
    r->expiring_len--;
    struct retained_item *last = r->expiring[r->expiring_len];
    if (last != item) {
        heap_sift(r, at, last);
    }
}

/* ---- set, clear, get */

static bool match_topic(const struct hashmap_node *node, const void *key)
{
    const struct retained_item *item =
        container_of(node, const struct retained_item, node);
    const struct bytes *topic = key;
    return bytes_equal(topic_of(item), *topic);
}

static struct retained_item *find(const struct retained *r, struct bytes topic)
{
    struct hashmap_node *node = hashmap_get(
        &r->by_topic, hash_bytes(topic.p, topic.len), match_topic, &topic);
    return node == NULL ? NULL : container_of(node, struct retained_item, node);
}

static void item_charge(struct retained *r, const struct retained_item *item,
                        int64_t sign)
{
    struct holdings *hs = rows_holdings(r->rows);
    holdings_add(hs, item->holder, USE_RETAINED, sign);
    holdings_add(hs, item->holder, USE_RETAINED_BYTES,
               sign * (int64_t)message_size(item->body->message));
}

static void item_release(struct retained *r, const struct retained_item *item)
{
    item_charge(r, item, -1);
    holdings_release(rows_holdings(r->rows), item->holder);
    r->bytes -= message_size(item->body->message);
    body_unref(r->bodies, item->body);
}

/* Takes a reference on body. */
static void item_fill(struct retained *r, struct retained_item *item,
                      struct body *body, uint64_t index,
                      struct holder_id publisher)
{
    item->body = body_ref(body);
    struct holdings *hs = rows_holdings(r->rows);
    item->holder = holdings_is_stored(hs) ? holdings_acquire(hs, publisher) : NULL;
    item_charge(r, item, 1);
    item->set_index = index;
    r->bytes += message_size(body->message);
    expiry_watch(r, item);
}

static void item_empty(struct retained *r, struct retained_item *item)
{
    expiry_forget(r, item);
    item_release(r, item);
}

/* A new item for a new topic; its row is set up by the caller before. */
static void item_link(struct retained *r, struct retained_item *item)
{
    struct bytes topic = topic_of(item);
    hashmap_add(&r->by_topic, &item->node, hash_bytes(topic.p, topic.len));
    ordered_insert(&r->topics, ordered_seek(&r->topics, before_topic, &topic),
                   item);
}

static bool defers_deletion(const struct retained *r)
{
    return r->level != NULL && *r->level >= REMOVALS_LEVEL;
}

static void item_remove_row(struct retained *r, struct retained_item *item)
{
    if (defers_deletion(r)) {
        retained_gone_add(&r->gone, &item->row, item->body);
    }
    rows_remove(r->rows, &item->row);
}

void retained_set(struct retained *r, uint64_t id, struct body *body,
                  uint64_t index, struct holder_id publisher)
{
    struct retained_item *item = find(r, message_topic(body->message));
    if (item == NULL) {
        item = mem_alloc(sizeof *item);
        rows_add(r->rows, &item->row, ROW_RETAINED, id);
        item_fill(r, item, body, index, publisher);
        item_link(r, item);
        return;
    }
    if (defers_deletion(r)) { /* an appended row rewrites no page */
        item_remove_row(r, item);
        rows_add(r->rows, &item->row, ROW_RETAINED, id);
    } else {
        rows_touch(r->rows, &item->row);
    }
    struct retained_item old = *item;
    expiry_forget(r, item);
    item_fill(r, item, body, index, publisher);
    item_release(r, &old);
}

static void item_remove(struct retained *r, struct retained_item *item)
{
    struct bytes topic = topic_of(item);
    ordered_remove(&r->topics,
                   ordered_find(&r->topics, before_topic, &topic, item));
    hashmap_remove(&r->by_topic, &item->node);
    item_remove_row(r, item);
    item_empty(r, item);
    mem_free(item);
}

bool retained_clear(struct retained *r, struct bytes topic)
{
    struct retained_item *item = find(r, topic);
    if (item == NULL) {
        return false;
    }
    item_remove(r, item);
    return true;
}

const struct retained_item *retained_get(const struct retained *r,
                                         struct bytes topic)
{
    return find(r, topic);
}

int retained_load(struct retained *r, uint64_t id, struct bytes value)
{
    struct reader reader = reader_of(value);
    struct body *body = bodies_resolve(r->bodies, reader_u64(&reader));
    uint64_t index = reader_u64(&reader);
    const struct holder_id publisher = reader_left(&reader) > 0
                                           ? holder_id_decode(&reader)
                                           : (struct holder_id){0};
    if (!reader_done(&reader) || body == NULL ||
        find(r, message_topic(body->message)) != NULL) {
        return ERR_CORRUPT;
    }
    struct retained_item *item = mem_alloc(sizeof *item);
    rows_adopt(r->rows, &item->row, ROW_RETAINED, id);
    item_fill(r, item, body, index, publisher);
    item_link(r, item);
    return 0;
}

void retained_supersede(struct retained *r, struct bytes value)
{
    struct reader reader = reader_of(value);
    struct body *body = bodies_resolve(r->bodies, reader_u64(&reader));
    if (body != NULL) {
        (void)retained_clear(r, message_topic(body->message));
    }
}

struct retained_gone *retained_gone(struct retained *r)
{
    return &r->gone;
}

bool retained_step(struct retained *r, uint64_t now_ms)
{
    return retained_gone_step(&r->gone, r->topics.count, now_ms);
}

uint64_t retained_count(const struct retained *r)
{
    return r->topics.count;
}

uint64_t retained_bytes(const struct retained *r)
{
    return r->bytes;
}

void retained_rows(const struct retained *r, rows_visit_fn *fn, void *ctx)
{
    struct ordered_pos pos = ordered_first();
    const struct retained_item *item = NULL;
    while ((item = ordered_at(&r->topics, pos)) != NULL) {
        fn(ctx, &item->row);
        pos = ordered_next(&r->topics, pos);
    }
}

uint64_t retained_next_expiry(const struct retained *r)
{
    return r->expiring_len == 0 ? UINT64_MAX : expires_of(r->expiring[0]);
}

size_t retained_expire(struct retained *r, uint64_t now_ms, size_t max)
{
    size_t n = 0;
    while (n < max && r->expiring_len > 0 &&
           expires_of(r->expiring[0]) <= now_ms) {
        item_remove(r, r->expiring[0]);
        n++;
    }
    return n;
}

/* ---- lookup */

/* Where a scan goes on after a topic. */
struct step {
    enum { STEP_NEXT, STEP_SEEK, STEP_LEAVE, STEP_END } kind;
    bool match;
    size_t prefix;      /* SEEK, LEAVE: bytes of the topic that stay */
    struct bytes level; /* SEEK: what comes behind the prefix */
};

/* A topic and a filter, taken apart side by side. */
struct levels {
    struct bytes left;
    bool more;
};

static struct bytes level_take(struct levels *l)
{
    const uint8_t *slash =
        l->left.len == 0 ? NULL : memchr(l->left.p, '/', l->left.len);
    if (slash == NULL) {
        l->more = false;
        return l->left;
    }
    struct bytes level = bytes_of(l->left.p, (size_t)(slash - l->left.p));
    l->left = bytes_of(slash + 1, l->left.len - level.len - 1);
    return level;
}

/* No other topic below the last '+' level's present value can match: on to its
 * next value. `plus` is the length of the topic up to there, SIZE_MAX without
 * such a level. */
static struct step leave(size_t plus)
{
    if (plus == SIZE_MAX) {
        return (struct step){.kind = STEP_END};
    }
    return (struct step){.kind = STEP_LEAVE, .prefix = plus};
}

static struct step compare_level(struct bytes want, struct bytes level,
                                 size_t prefix, size_t plus)
{
    if (compare_topics(level, want) > 0) {
        return leave(plus);
    }
    return (struct step){.kind = STEP_SEEK, .prefix = prefix, .level = want};
}

/* Judges one topic, and says which is the next one that might match. */
static struct step judge(struct bytes filter, struct bytes topic)
{
    struct levels f = {.left = filter, .more = true};
    struct levels t = {.left = topic, .more = true};
    size_t plus = SIZE_MAX;
    size_t done = 0; /* bytes of the topic's levels so far, with slashes */
    while (f.more) {
        struct bytes want = level_take(&f);
        if (bytes_equal_str(want, "#")) {
            return (struct step){.kind = STEP_NEXT, .match = true};
        }
        bool any = bytes_equal_str(want, "+");
        if (!t.more) {
            struct step down = {
                .kind = STEP_SEEK, .prefix = done, .level = want};
            return any ? (struct step){.kind = STEP_NEXT} : down;
        }
        struct bytes level = level_take(&t);
        if (!any && !bytes_equal(want, level)) {
            return compare_level(want, level, done, plus);
        }
        size_t end = done + level.len;
        plus = any ? end : plus;
        done = end + 1;
    }
    if (t.more) {
        return leave(plus);
    }
    return (struct step){.kind = STEP_NEXT, .match = true};
}

/* A wildcard in first place does not match what starts with '$'
 * [MQTT-4.7.2-1]: on to what sorts behind all of that. */
static struct step judge_first(struct bytes filter, struct bytes topic)
{
    if (filter.len == 0) {
        return (struct step){.kind = STEP_NEXT, .match = true};
    }
    if ((filter.p[0] == '+' || filter.p[0] == '#') && topic.p[0] == '$') {
        return (struct step){.kind = STEP_SEEK, .level = bytes_str("%")};
    }
    return judge(filter, topic);
}

/* The next topic is near more often than not. */
#define SCAN_NEAR 4u

static struct ordered_pos seek(const struct retained *r, struct ordered_pos pos,
                               ordered_before_fn *before, struct bytes key)
{
    for (unsigned i = 0; i < SCAN_NEAR; i++) {
        pos = ordered_next(&r->topics, pos);
        const void *item = ordered_at(&r->topics, pos);
        if (item == NULL || !before(item, &key)) {
            return pos;
        }
    }
    return ordered_seek(&r->topics, before, &key);
}

/* `key` is memory to work in. */
static struct ordered_pos follow(const struct retained *r,
                                 struct ordered_pos pos,
                                 const struct step *step, struct buf *key)
{
    if (step->kind == STEP_NEXT) {
        return ordered_next(&r->topics, pos);
    }
    if (step->kind == STEP_END) {
        return ordered_end(&r->topics);
    }
    struct bytes topic = topic_of(ordered_at(&r->topics, pos));
    if (step->kind == STEP_LEAVE) {
        return seek(r, pos, upto_subtree, bytes_of(topic.p, step->prefix));
    }
    buf_clear(key);
    if (step->prefix > topic.len) {
        buf_add(key, topic.p, topic.len);
        buf_add_u8(key, '/');
    } else {
        buf_add(key, topic.p, step->prefix);
    }
    buf_add(key, step->level.p, step->level.len);
    return seek(r, pos, before_topic, buf_bytes(key));
}

static bool is_expired(const struct retained_item *item, uint64_t now_ms)
{
    uint64_t expires_ms = expires_of(item);
    return expires_ms != 0 && expires_ms <= now_ms;
}

static bool has_wildcard(struct bytes filter)
{
    return memchr(filter.p, '+', filter.len) != NULL ||
           memchr(filter.p, '#', filter.len) != NULL;
}

void retained_cursor_close(struct retained_cursor *c)
{
    buf_close(&c->last);
}

bool retained_cursor_passed(const struct retained_cursor *c,
                            const struct retained_item *item)
{
    struct bytes last = buf_bytes(&c->last);
    return last.len > 0 && upto_topic(item, &last);
}

uint64_t retained_cursor_skip(const struct retained *r,
                              struct retained_cursor *c, uint64_t count)
{
    assert(c->last.len == 0);
    count = count < r->topics.count ? count : r->topics.count;
    if (count > 0) {
        struct bytes last = topic_of(ordered_nth(&r->topics, count - 1));
        buf_add(&c->last, last.p, last.len);
    }
    return count;
}

static struct ordered_pos scan_start(const struct retained *r,
                                     const struct retained_cursor *c)
{
    if (c->last.len == 0) {
        return ordered_first();
    }
    struct bytes last = buf_bytes(&c->last);
    return ordered_seek(&r->topics, upto_topic, &last);
}

void retained_scan(const struct retained *r, struct bytes filter,
                   struct retained_cursor *c, size_t max, uint64_t now_ms,
                   void (*fn)(void *ctx, const struct retained_item *item),
                   void *ctx)
{
    assert(max > 0 && !c->done);
    if (filter.len > 0 && !has_wildcard(filter)) {
        const struct retained_item *item = find(r, filter);
        if (item != NULL && !is_expired(item, now_ms)) {
            fn(ctx, item);
        }
        c->done = true;
        c->looked = 1;
        return;
    }
    struct ordered_pos pos = scan_start(r, c);
    struct buf key = {0};
    const struct retained_item *item = ordered_at(&r->topics, pos);
    const struct retained_item *last = NULL;
    size_t looks = 8 * max + 1000;
    c->looked = 0;
    while (item != NULL && max > 0 && c->looked < looks) {
        c->looked++;
        last = item;
        struct step step = judge_first(filter, topic_of(item));
        if (step.match && !is_expired(item, now_ms)) {
            max--;
            fn(ctx, item);
        }
        pos = follow(r, pos, &step, &key);
        item = ordered_at(&r->topics, pos);
    }
    c->done = item == NULL;
    if (!c->done) {
        buf_clear(&c->last);
        buf_add(&c->last, topic_of(last).p, topic_of(last).len);
    }
    buf_close(&key);
}
