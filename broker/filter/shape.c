#include "broker/filter/shape.h"

#include "base/hash.h"
#include "base/mem.h"

#include <assert.h>
#include <string.h>

/* ---- paths */

#define PLACE_STEP UINT64_C(0x9e3779b97f4a7c15)

static inline uint64_t level_hash(const uint8_t *p, size_t len, uint32_t place)
{
    return hash_u64(hash_bytes(p, len) + place * PLACE_STEP);
}

/* The first '/' at or after `p`, or `end`. */
static inline const uint8_t *level_end(const uint8_t *p, const uint8_t *end)
{
    while (p < end && *p != '/') {
        p++;
    }
    return p;
}

bool filter_path_of_topic(struct filter_path *out, struct bytes topic)
{
    const uint8_t *p = topic.p;
    const uint8_t *end = topic.p + topic.len;
    uint64_t sum = 0;
    uint32_t level = 0;
    out->text = topic;
    out->sum[0] = 0;
    for (;; p++) {
        if (level == PACKET_TOPIC_LEVELS_MAX) {
            return false;
        }
        const uint8_t *start = p;
        p = level_end(p, end);
        sum += level_hash(start, (size_t)(p - start), level);
        out->end[level] = (uint16_t)(p - topic.p);
        out->sum[++level] = sum;
        if (p == end) {
            break;
        }
    }
    out->levels = level;
    return true;
}

static bool level_is(const uint8_t *p, size_t len, char c)
{
    return len == 1 && p[0] == c;
}

bool filter_path_of_filter(struct filter_path *out, struct bytes filter)
{
    const uint8_t *p = filter.p;
    const uint8_t *end = filter.p + filter.len;
    uint32_t level = 0;
    out->text = filter;
    out->multi = false;
    out->sum[0] = 0;
    memset(out->mask, 0, sizeof out->mask);
    for (;; p++) {
        const uint8_t *start = p;
        p = level_end(p, end);
        size_t len = (size_t)(p - start);
        if (p == end && level_is(start, len, '#')) {
            out->multi = true;
            break;
        }
        if (level == PACKET_TOPIC_LEVELS_MAX) {
            return false;
        }
        uint64_t hash = 0;
        if (level_is(start, len, '+')) {
            out->mask[level / 64] |= UINT64_C(1) << level % 64;
        } else {
            hash = level_hash(start, len, level);
        }
        out->end[level] = (uint16_t)(p - filter.p);
        out->sum[level + 1] = out->sum[level] + hash;
        level++;
        if (p == end) {
            break;
        }
    }
    out->levels = level;
    return true;
}

/* ---- the set of shapes. An id is 16 * list + place; list 0 is that of '#',
 * list n that of n levels. */

void shape_set_close(struct shape_set *s)
{
    for (size_t i = 0; i <= PACKET_TOPIC_LEVELS_MAX; i++) {
        mem_free(s->plain[i]);
    }
    *s = (struct shape_set){0};
}

static uint32_t list_number(const struct filter_path *path)
{
    return path->multi ? 0 : path->levels;
}

static const struct shape_list *list_get(const struct shape_set *s,
                                         uint32_t number)
{
    return number == 0 ? &s->multi : s->plain[number];
}

static struct filter_shape *shape_edit(struct shape_set *s, uint16_t id)
{
    uint32_t number = id / SHAPES_PER_LIST;
    struct shape_list *list = number == 0 ? &s->multi : s->plain[number];
    return &list->shapes[id % SHAPES_PER_LIST];
}

const struct filter_shape *shape_at(const struct shape_set *s, uint16_t id)
{
    return &list_get(s, id / SHAPES_PER_LIST)->shapes[id % SHAPES_PER_LIST];
}

uint16_t shape_find(const struct shape_set *s, const struct filter_path *path)
{
    uint32_t number = list_number(path);
    const struct shape_list *list = list_get(s, number);
    if (list == NULL) {
        return SHAPE_NONE;
    }
    for (uint32_t used = list->used; used != 0; used &= used - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(used);
        const struct filter_shape *shape = &list->shapes[place];
        if (shape->levels == path->levels &&
            memcmp(shape->mask, path->mask, sizeof path->mask) == 0) {
            return (uint16_t)(number * SHAPES_PER_LIST + place);
        }
    }
    return SHAPE_NONE;
}

/* The set's address gives each index its own order of slots. Otherwise, copying
 * one index into another would fill a single run of the growing table, in
 * quadratic time. */
static uint64_t shape_seed(const struct shape_set *s,
                           const struct filter_path *path)
{
    uint64_t words[SHAPE_MASK_WORDS + 1];
    memcpy(words, path->mask, sizeof path->mask);
    words[SHAPE_MASK_WORDS] = (uint64_t)path->levels << 1 | path->multi;
    return hash_bytes(words, sizeof words) + hash_u64((uintptr_t)s);
}

static bool mask_is_wide(const struct filter_path *path)
{
    for (size_t i = 1; i < SHAPE_MASK_WORDS; i++) {
        if (path->mask[i] != 0) {
            return true;
        }
    }
    return false;
}

uint16_t shape_take(struct shape_set *s, const struct filter_path *path)
{
    uint16_t id = shape_find(s, path);
    if (id != SHAPE_NONE) {
        shape_edit(s, id)->count++;
        return id;
    }
    uint32_t number = list_number(path);
    if (number != 0 && s->plain[number] == NULL) {
        s->plain[number] = mem_zalloc(1, sizeof *s->plain[number]);
    }
    struct shape_list *list = number == 0 ? &s->multi : s->plain[number];
    if (list->used == UINT16_MAX) {
        return SHAPE_NONE;
    }
    uint32_t place = (uint32_t)__builtin_ctz(~(uint32_t)list->used);
    list->used |= (uint16_t)(1u << place);
    list->shapes[place] = (struct filter_shape){
        .seed = shape_seed(s, path),
        .count = 1,
        .levels = (uint16_t)path->levels,
        .multi = path->multi,
        .wide = mask_is_wide(path),
    };
    memcpy(list->shapes[place].mask, path->mask, sizeof path->mask);
    return (uint16_t)(number * SHAPES_PER_LIST + place);
}

void shape_drop(struct shape_set *s, uint16_t id)
{
    struct filter_shape *shape = shape_edit(s, id);
    assert(shape->count > 0);
    shape->count--;
    if (shape->count > 0) {
        return;
    }
    uint32_t number = id / SHAPES_PER_LIST;
    struct shape_list *list = number == 0 ? &s->multi : s->plain[number];
    list->used &= (uint16_t) ~(1u << id % SHAPES_PER_LIST);
    if (number != 0 && list->used == 0) {
        mem_free(list);
        s->plain[number] = NULL;
    }
}

/* ---- keys */

uint64_t shape_filter_key(const struct filter_shape *shape,
                          const struct filter_path *filter)
{
    return hash_u64(filter->sum[filter->levels] + shape->seed);
}

static inline uint64_t probe_key(const struct filter_shape *shape,
                                 const struct filter_path *topic)
{
    uint64_t sum = topic->sum[shape->levels];
    size_t words = shape->wide ? SHAPE_MASK_WORDS : 1;
    for (size_t i = 0; i < words; i++) {
        for (uint64_t left = shape->mask[i]; left != 0; left &= left - 1) {
            uint32_t bit = (uint32_t)__builtin_ctzll(left);
            sum -= filter_path_hash(topic, (uint32_t)i * 64 + bit);
        }
    }
    return hash_u64(sum + shape->seed);
}

/* Is the first level a wildcard? */
static inline bool starts_wild(const struct filter_shape *shape)
{
    return (shape->mask[0] & 1u) != 0 || (shape->multi && shape->levels == 0);
}

static size_t list_probes(const struct shape_list *list, uint32_t number,
                          const struct filter_path *topic,
                          struct shape_probe *out)
{
    bool dollar = topic->text.p[0] == '$';
    size_t n = 0;
    for (uint32_t used = list->used; used != 0; used &= used - 1) {
        uint32_t place = (uint32_t)__builtin_ctz(used);
        const struct filter_shape *shape = &list->shapes[place];
        if (shape->levels > topic->levels) {
            continue;
        }
        if (dollar && starts_wild(shape)) {
            continue; /* [MQTT-4.7.2-1] */
        }
        out[n++] = (struct shape_probe){
            .key = probe_key(shape, topic),
            .shape = shape,
            .id = (uint16_t)(number * SHAPES_PER_LIST + place),
        };
    }
    return n;
}

size_t shape_probes(const struct shape_set *s, const struct filter_path *topic,
                    struct shape_probe *out)
{
    size_t n = list_probes(&s->multi, 0, topic, out);
    const struct shape_list *plain = s->plain[topic->levels];
    if (plain != NULL) {
        n += list_probes(plain, topic->levels, topic, out + n);
    }
    return n;
}

/* ---- texts */

/* Takes `run` bytes of the topic at *t off the filter at *f. */
static inline bool take_run(struct bytes *f, const uint8_t **t, size_t run)
{
    if (f->len < run || memcmp(f->p, *t, run) != 0) {
        return false;
    }
    *f = bytes_of(f->p + run, f->len - run);
    *t += run;
    return true;
}

bool shape_text_matches(const struct filter_shape *shape, struct bytes filter,
                        const struct filter_path *topic)
{
    const uint8_t *t = topic->text.p;
    size_t words = shape->wide ? SHAPE_MASK_WORDS : 1;
    for (size_t i = 0; i < words; i++) {
        for (uint64_t left = shape->mask[i]; left != 0; left &= left - 1) {
            uint32_t bit = (uint32_t)__builtin_ctzll(left);
            struct bytes level =
                filter_path_level(topic, (uint32_t)i * 64 + bit);
            if (!take_run(&filter, &t, (size_t)(level.p - t)) ||
                filter.len == 0 || filter.p[0] != '+') {
                return false;
            }
            filter = bytes_of(filter.p + 1, filter.len - 1);
            t = level.p + level.len;
        }
    }
    const uint8_t *end = topic->text.p;
    if (shape->levels > 0) {
        end += topic->end[shape->levels - 1];
    }
    if (!take_run(&filter, &t, (size_t)(end - t))) {
        return false;
    }
    if (!shape->multi) {
        return filter.len == 0;
    }
    return bytes_equal_str(filter, shape->levels > 0 ? "/#" : "#");
}
