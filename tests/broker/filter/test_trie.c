#include "base/hash.h"
#include "broker/filter/trie.h"

#include <criterion/criterion.h>

static const char *const texts[] = {"a", "a/b", "a/+",   "a/#", "+/b",
                                    "#", "+",   "a/b/c", "/",   "a//+"};
#define TEXTS (sizeof texts / sizeof texts[0])

struct fixture {
    struct filter_trie trie;
    struct filter_node nodes[TEXTS]; /* only their addresses count */
};

static struct filter_path path_of(size_t i)
{
    struct filter_path p = {0};
    cr_assert(filter_path_of_filter(&p, bytes_str(texts[i])));
    return p;
}

static void fill(struct fixture *f)
{
    hash_init();
    *f = (struct fixture){0};
    for (size_t i = 0; i < TEXTS; i++) {
        struct filter_path p = path_of(i);
        filter_trie_add(&f->trie, &p, &f->nodes[i]);
    }
}

static size_t matches(const struct fixture *f, const char *topic)
{
    struct filter_path p = {0};
    cr_assert(filter_path_of_topic(&p, bytes_str(topic)));
    struct filter_matches m = {0};
    filter_trie_match(&f->trie, &p, &m);
    size_t n = m.count;
    filter_matches_close(&m);
    return n;
}

Test(filter_trie, every_filter_is_found_at_its_place)
{
    struct fixture f;
    fill(&f);
    cr_assert_eq(f.trie.count, TEXTS);
    for (size_t i = 0; i < TEXTS; i++) {
        struct filter_path p = path_of(i);
        struct filter_node **place = filter_trie_find(&f.trie, &p);
        cr_assert_not_null(place);
        cr_assert_eq(*place, &f.nodes[i], "%s", texts[i]);
    }
    filter_trie_close(&f.trie);
}

Test(filter_trie, a_topic_finds_all_that_match)
{
    struct fixture f;
    fill(&f);
    cr_assert_eq(matches(&f, "a"), 4);   /* a, a/#, #, + */
    cr_assert_eq(matches(&f, "a/b"), 5); /* a/b, a/+, a/#, +/b, # */
    cr_assert_eq(matches(&f, "a/b/c"), 3);
    cr_assert_eq(matches(&f, "/"), 2);
    cr_assert_eq(matches(&f, "a//x"), 3);
    cr_assert_eq(matches(&f, "$x"), 0); /* [MQTT-4.7.2-1] */
    filter_trie_close(&f.trie);
}

Test(filter_trie, nodes_go_with_the_last_filter_that_needs_them)
{
    struct fixture f;
    fill(&f);
    for (size_t i = 0; i < TEXTS; i++) {
        struct filter_path p = path_of(i);
        filter_trie_remove(&f.trie, &p);
        struct filter_node **place = filter_trie_find(&f.trie, &p);
        cr_assert(place == NULL || *place == NULL);
        for (size_t k = i + 1; k < TEXTS; k++) {
            p = path_of(k);
            cr_assert_eq(*filter_trie_find(&f.trie, &p), &f.nodes[k]);
        }
    }
    cr_assert_null(f.trie.root);
    cr_assert_eq(f.trie.edges.count, 0);
    filter_trie_close(&f.trie);
}
