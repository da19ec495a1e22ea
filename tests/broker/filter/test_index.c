#include "base/rand.h"
#include "broker/filter/index.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/topic.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static struct filter_node *add(struct filter_index *idx, const char *filter)
{
    return filter_index_add(idx, bytes_str(filter));
}

static size_t count_matches(const struct filter_index *idx, const char *topic)
{
    struct filter_matches m = {0};
    filter_index_match(idx, bytes_str(topic), &m);
    size_t n = m.count;
    filter_matches_close(&m);
    return n;
}

Test(filter_index, a_new_filter_has_a_zeroed_aligned_value)
{
    struct filter_index *idx = filter_index_create(20);
    for (int i = 0; i < 100; i++) {
        char text[32];
        snprintf(text, sizeof text, "a/%d/+", i);
        uint8_t *value = filter_node_value(add(idx, text));
        cr_assert_eq((uintptr_t)value % 8, 0);
        for (size_t k = 0; k < 20; k++) {
            cr_assert_eq(value[k], 0);
        }
        memset(value, 0xFF, 20);
    }
    filter_index_destroy(idx);
}

Test(filter_index, a_filter_is_there_once)
{
    struct filter_index *idx = filter_index_create(8);
    struct filter_node *node = add(idx, "a/+/#");
    cr_assert_eq(add(idx, "a/+/#"), node);
    cr_assert_eq(filter_index_count(idx), 1);
    cr_assert_eq(filter_index_get(idx, bytes_str("a/+/#")), node);
    cr_assert(bytes_equal_str(filter_node_filter(idx, node), "a/+/#"));
    cr_assert_null(filter_index_get(idx, bytes_str("a/+")));
    cr_assert_null(filter_index_get(idx, bytes_str("a/b/#")));
    cr_assert_null(filter_index_get(idx, bytes_str("#")));
    cr_assert_null(filter_index_get(idx, (struct bytes){0}));
    filter_index_destroy(idx);
}

Test(filter_index, an_empty_index_matches_nothing)
{
    struct filter_index *idx = filter_index_create(0);
    cr_assert_eq(count_matches(idx, "a"), 0);
    struct filter_node *all = add(idx, "#");
    cr_assert_eq(count_matches(idx, ""), 0);
    filter_index_remove(idx, all);
    cr_assert_eq(filter_index_count(idx), 0);
    cr_assert_eq(count_matches(idx, "a"), 0);
    filter_index_destroy(idx);
}

/* [MQTT-4.7.2-1] and the parent level of '#' */
Test(filter_index, wildcards_match_as_the_standard_says)
{
    struct filter_index *idx = filter_index_create(8);
    add(idx, "#");
    add(idx, "+");
    add(idx, "+/#");
    add(idx, "a/#");
    add(idx, "$SYS/#");
    cr_assert_eq(count_matches(idx, "a"), 4);
    cr_assert_eq(count_matches(idx, "a/b"), 3);
    cr_assert_eq(count_matches(idx, "/"), 2);
    cr_assert_eq(count_matches(idx, "$SYS"), 1);
    cr_assert_eq(count_matches(idx, "$SYS/x/y"), 1);
    cr_assert_eq(count_matches(idx, "$x"), 0);
    filter_index_destroy(idx);
}

Test(filter_index, long_filters_are_held_and_found)
{
    struct filter_index *idx = filter_index_create(8);
    char *text = malloc(65535);
    cr_assert_not_null(text);
    memset(text, 'x', 65535);
    struct filter_node *nodes[17];
    for (size_t i = 0; i < 17; i++) {
        size_t len = i == 16 ? 65535 : (size_t)1 << i;
        nodes[i] = filter_index_add(idx, bytes_of(text, len));
    }
    for (size_t i = 0; i < 17; i++) {
        size_t len = i == 16 ? 65535 : (size_t)1 << i;
        struct bytes topic = bytes_of(text, len);
        cr_assert_eq(filter_index_get(idx, topic), nodes[i]);
        struct filter_matches m = {0};
        filter_index_match(idx, topic, &m);
        cr_assert_eq(m.count, 1);
        cr_assert_eq(m.nodes[0], nodes[i]);
        filter_matches_close(&m);
        filter_index_remove(idx, nodes[i]);
        cr_assert_null(filter_index_get(idx, topic));
    }
    free(text);
    filter_index_destroy(idx);
}

Test(filter_index, the_deepest_topics_match_and_deeper_ones_do_not)
{
    struct filter_index *idx = filter_index_create(8);
    char topic[PACKET_TOPIC_LEVELS_MAX + 1];
    memset(topic, '/', sizeof topic);
    struct bytes most = bytes_of(topic, PACKET_TOPIC_LEVELS_MAX - 1);
    char plus[2 * PACKET_TOPIC_LEVELS_MAX];
    for (size_t i = 0; i < PACKET_TOPIC_LEVELS_MAX; i++) {
        memcpy(plus + 2 * i, "+/", 2);
    }
    size_t plus_len = 2 * PACKET_TOPIC_LEVELS_MAX - 1;
    filter_index_add(idx, bytes_of(plus, plus_len));
    plus[plus_len - 1] = '#';
    filter_index_add(idx, bytes_of(plus, plus_len));
    filter_index_add(idx, most);
    add(idx, "#");
    struct filter_matches m = {0};
    filter_index_match(idx, most, &m);
    cr_assert_eq(m.count, 4);
    filter_index_match(idx, bytes_of(topic, PACKET_TOPIC_LEVELS_MAX), &m);
    cr_assert_eq(m.count, 0);
    filter_matches_close(&m);
    filter_index_destroy(idx);
}

/* The i-th filter of `levels` levels: bit l of i makes level l a '+'. */
static struct bytes shaped(char *out, unsigned i, unsigned levels, bool multi)
{
    char *w = out;
    for (unsigned l = 0; l < levels; l++) {
        *w++ = (i >> l & 1) != 0 ? '+' : 'a';
        *w++ = '/';
    }
    if (multi) {
        *w++ = '#';
    } else {
        w--;
    }
    return bytes_of(out, (size_t)(w - out));
}

static void match_all_shapes(unsigned levels, bool multi)
{
    struct filter_index *idx = filter_index_create(8);
    char text[64];
    char topic[64];
    struct bytes t = shaped(topic, 0, levels, false);
    struct filter_matches m = {0};
    unsigned shapes = 1u << levels;
    for (unsigned i = 0; i < shapes; i++) {
        filter_index_add(idx, shaped(text, i, levels, multi));
        filter_index_match(idx, t, &m);
        cr_assert_eq(m.count, i + 1);
    }
    for (unsigned i = 0; i < shapes; i++) {
        struct filter_node *node =
            filter_index_get(idx, shaped(text, i, levels, multi));
        cr_assert_not_null(node);
        filter_index_remove(idx, node);
        filter_index_match(idx, t, &m);
        cr_assert_eq(m.count, shapes - i - 1);
    }
    filter_matches_close(&m);
    filter_index_destroy(idx);
}

Test(filter_index, more_shapes_than_the_table_takes_are_matched_too)
{
    match_all_shapes(6, false);
    match_all_shapes(6, true);
    match_all_shapes(10, false);
}

Test(filter_index, a_shape_that_is_gone_makes_room_for_another)
{
    struct filter_index *idx = filter_index_create(8);
    char text[64];
    /* 1024 shapes one after the other; then each is matched by itself. */
    for (unsigned i = 0; i < 1024; i++) {
        struct filter_node *node =
            filter_index_add(idx, shaped(text, i, 10, false));
        cr_assert_neq(node->shape, UINT16_MAX, "shape %u is in the trie", i);
        filter_index_remove(idx, node);
    }
    cr_assert_eq(filter_index_count(idx), 0);
    filter_index_destroy(idx);
}

/* ---- against the naive matcher */

struct known {
    char text[48];
    size_t len;
    struct filter_node *node; /* NULL: not in the index */
};

struct model {
    struct filter_index *idx;
    struct rand rand;
    struct known *known;
    size_t count;
    unsigned levels; /* most levels of a filter */
    unsigned words;  /* different level names */
};

static struct bytes known_filter(const struct known *k)
{
    return bytes_of(k->text, k->len);
}

static size_t random_level(struct model *m, char *out, bool wild)
{
    uint64_t what = rand_below(&m->rand, wild ? 10 : 7);
    if (what >= 7) {
        out[0] = '+';
        return 1;
    }
    if (what == 0) {
        return 0; /* an empty level */
    }
    if (what == 1) {
        out[0] = '$';
        return 1;
    }
    out[0] = (char)('a' + (char)rand_below(&m->rand, m->words));
    return 1;
}

static struct bytes random_topic(struct model *m, char *out, bool wild)
{
    size_t levels = 1 + (size_t)rand_below(&m->rand, m->levels);
    size_t len = 0;
    for (size_t i = 0; i < levels; i++) {
        if (i > 0) {
            out[len++] = '/';
        }
        if (wild && i + 1 == levels && rand_below(&m->rand, 3) == 0) {
            out[len++] = '#';
        } else {
            len += random_level(m, out + len, wild);
        }
    }
    if (len == 0) {
        out[len++] = 'a';
    }
    return bytes_of(out, len);
}

static struct known *known_find(struct model *m, struct bytes filter)
{
    for (size_t i = 0; i < m->count; i++) {
        if (bytes_equal(known_filter(&m->known[i]), filter)) {
            return &m->known[i];
        }
    }
    return NULL;
}

static void model_add(struct model *m)
{
    char text[48];
    struct bytes filter = random_topic(m, text, true);
    cr_assert(topic_filter_valid(filter));
    struct known *k = known_find(m, filter);
    if (k == NULL) {
        k = &m->known[m->count++];
        memcpy(k->text, text, filter.len);
        k->len = filter.len;
        k->node = NULL;
    }
    cr_assert_eq(filter_index_get(m->idx, filter), k->node);
    struct filter_node *node = filter_index_add(m->idx, filter);
    cr_assert(k->node == NULL || k->node == node);
    if (k->node == NULL) {
        struct known **value = filter_node_value(node);
        cr_assert_null(*value);
        *value = k;
        k->node = node;
    }
}

static void model_remove(struct model *m)
{
    if (m->count == 0) {
        return;
    }
    struct known *k = &m->known[rand_below(&m->rand, m->count)];
    if (k->node != NULL) {
        filter_index_remove(m->idx, k->node);
        k->node = NULL;
        cr_assert_null(filter_index_get(m->idx, known_filter(k)));
    }
}

static void model_check_topic(struct model *m, struct filter_matches *found)
{
    char text[48];
    struct bytes topic = random_topic(m, text, false);
    filter_index_match(m->idx, topic, found);
    size_t expected = 0;
    for (size_t i = 0; i < m->count; i++) {
        const struct known *k = &m->known[i];
        expected += k->node != NULL && topic_matches(known_filter(k), topic);
    }
    cr_assert_eq(found->count, expected, "%.*s", (int)topic.len, text);
    for (size_t i = 0; i < found->count; i++) {
        struct known **value = filter_node_value(found->nodes[i]);
        cr_assert_eq((*value)->node, found->nodes[i]);
        cr_assert(topic_matches(known_filter(*value), topic));
        for (size_t j = 0; j < i; j++) {
            cr_assert_neq(found->nodes[j], found->nodes[i]);
        }
    }
}

static int note_visit(void *ctx, struct filter_node *node)
{
    size_t *visits = ctx;
    struct known **value = filter_node_value(node);
    cr_assert_eq((*value)->node, node);
    (*visits)++;
    return 0;
}

static void model_check_visits(struct model *m)
{
    size_t present = 0;
    for (size_t i = 0; i < m->count; i++) {
        present += m->known[i].node != NULL;
    }
    size_t visits = 0;
    cr_assert_eq(filter_index_foreach(m->idx, note_visit, &visits), 0);
    cr_assert_eq(visits, present);
    cr_assert_eq(filter_index_count(m->idx), present);
}

/* Grows and shrinks in waves, so that every table size is passed. */
static void run_model(uint64_t seed, unsigned levels, unsigned words)
{
    enum { STEPS = 6000, WAVE = 1500 };
    struct model m = {.idx = filter_index_create(sizeof(void *)),
                      .known = calloc(STEPS, sizeof(struct known)),
                      .levels = levels,
                      .words = words};
    cr_assert_not_null(m.known);
    rand_seed(&m.rand, seed);
    struct filter_matches found = {0};
    for (unsigned i = 0; i < STEPS; i++) {
        bool grow = i / WAVE % 2 == 0;
        if (rand_below(&m.rand, 10) < (grow ? 8 : 2)) {
            model_add(&m);
        } else {
            model_remove(&m);
            model_remove(&m);
        }
        if (i % 4 == 0) {
            model_check_topic(&m, &found);
        }
        if (i % 500 == 0) {
            model_check_visits(&m);
        }
    }
    model_check_visits(&m);
    filter_matches_close(&found);
    filter_index_destroy(m.idx);
    free(m.known);
}

Test(filter_index, it_agrees_with_the_naive_matcher_on_few_levels)
{
    run_model(1, 3, 3);
    run_model(2, 4, 2);
}

Test(filter_index, it_agrees_with_the_naive_matcher_on_many_shapes)
{
    run_model(3, 8, 2);
    run_model(4, 20, 1);
}

Test(filter_index, it_agrees_with_the_naive_matcher_on_many_names)
{
    run_model(5, 5, 26);
}

static int stop_at_once(void *ctx, struct filter_node *node)
{
    cr_assert_not_null(node);
    (*(int *)ctx)++;
    return 42;
}

Test(filter_index, a_visit_can_be_ended)
{
    struct filter_index *idx = filter_index_create(8);
    add(idx, "a");
    add(idx, "b");
    int visits = 0;
    cr_assert_eq(filter_index_foreach(idx, stop_at_once, &visits), 42);
    cr_assert_eq(visits, 1);
    filter_index_destroy(idx);
}

Test(filter_index, nodes_do_not_move)
{
    enum { COUNT = 40000 };
    struct filter_index *idx = filter_index_create(8);
    struct filter_node **nodes = calloc(COUNT, sizeof *nodes);
    cr_assert_not_null(nodes);
    char text[32];
    for (int i = 0; i < COUNT; i++) {
        snprintf(text, sizeof text, "n/%d/%s", i, i % 2 ? "+" : "x");
        nodes[i] = add(idx, text);
    }
    for (int i = 0; i < COUNT; i++) {
        snprintf(text, sizeof text, "n/%d/%s", i, i % 2 ? "+" : "x");
        cr_assert_eq(filter_index_get(idx, bytes_str(text)), nodes[i]);
        snprintf(text, sizeof text, "n/%d/x", i);
        cr_assert_eq(count_matches(idx, text), 1);
    }
    for (int i = 0; i < COUNT; i++) {
        filter_index_remove(idx, nodes[i]);
    }
    cr_assert_eq(filter_index_count(idx), 0);
    free(nodes);
    filter_index_destroy(idx);
}

Test(filter_index, prefetching_accepts_any_topic_and_changes_no_match)
{
    struct filter_index *idx = filter_index_create(8);
    (void)add(idx, "a/b");
    (void)add(idx, "a/+");
    const struct bytes topics[] = {bytes_str("a/b"), bytes_str("x/y"),
                                   bytes_str("a/#"), bytes_str("/")};
    filter_index_prefetch(idx, topics, sizeof topics / sizeof *topics);
    cr_assert_eq(count_matches(idx, "a/b"), 2);
    cr_assert_eq(count_matches(idx, "x/y"), 0);
    filter_index_destroy(idx);
}

static size_t count_again(const struct filter_index *idx, const char *topic,
                          struct filter_matches *m)
{
    filter_index_rematch(idx, bytes_str(topic), m);
    return m->count;
}

Test(filter_index, a_repeated_match_sees_every_change)
{
    struct filter_index *idx = filter_index_create(8);
    struct filter_matches m = {0};
    cr_assert_eq(count_again(idx, "a/b", &m), 0);
    struct filter_node *wide = add(idx, "a/#");
    cr_assert_eq(count_again(idx, "a/b", &m), 1);
    struct filter_node *exact = add(idx, "a/b");
    cr_assert_eq(count_again(idx, "a/b", &m), 2);
    cr_assert_eq(count_again(idx, "a/b", &m), 2);
    cr_assert_eq(count_again(idx, "a/c", &m), 1);
    filter_index_match(idx, bytes_str("b"), &m);
    cr_assert_eq(count_again(idx, "a/c", &m), 1);

    char longer[FILTER_REMATCH_TOPIC_MAX + 2] = {0};
    memset(longer, 'x', sizeof longer - 1);
    cr_assert_eq(count_again(idx, longer, &m), 0);
    cr_assert_eq(count_again(idx, "a/c", &m), 1);

    cr_assert_eq(count_again(idx, "a/b", &m), 2);
    filter_index_remove(idx, wide);
    cr_assert_eq(count_again(idx, "a/b", &m), 1);
    cr_assert_eq(m.nodes[0], exact);
    filter_matches_close(&m);
    filter_index_destroy(idx);
}

struct copy {
    const struct filter_index *from;
    struct filter_index *to;
    uint64_t count, previous, in_order;
};

static int copy_numbered(void *ctx, struct filter_node *node)
{
    struct copy *c = ctx;
    uint64_t *number = filter_node_value(
        filter_index_add(c->to, filter_node_filter(c->from, node)));
    *number = ++c->count;
    return 0;
}

static int count_in_order(void *ctx, struct filter_node *node)
{
    struct copy *c = ctx;
    const uint64_t *number = filter_node_value(node);
    c->in_order += *number == c->previous + 1;
    c->previous = *number;
    return 0;
}

/* With the same order, the copy takes quadratic time. */
Test(filter_index, a_copy_has_another_order_of_slots)
{
    struct filter_index *idx = filter_index_create(8);
    for (int i = 0; i < 2000; i++) {
        char filter[32];
        (void)snprintf(filter, sizeof filter, "devices/%d/#", i);
        (void)add(idx, filter);
    }
    struct copy c = {.from = idx, .to = filter_index_create(8)};
    (void)filter_index_foreach(idx, copy_numbered, &c);
    (void)filter_index_foreach(c.to, count_in_order, &c);
    cr_assert_eq(c.count, 2000);
    cr_assert_lt(c.in_order, 100);
    filter_index_destroy(c.to);
    filter_index_destroy(idx);
}
