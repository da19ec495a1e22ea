#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/rand.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

struct entry {
    struct hashmap_node node;
    unsigned key;
    bool in;
};

static bool matches(const struct hashmap_node *node, const void *key)
{
    const unsigned *want = key;
    return container_of(node, const struct entry, node)->key == *want;
}

static struct entry *find(const struct hashmap *m, uint64_t hash, unsigned key)
{
    struct hashmap_node *node = hashmap_get(m, hash, matches, &key);
    return node == NULL ? NULL : container_of(node, struct entry, node);
}

Test(hashmap, an_empty_map_has_nothing)
{
    struct hashmap m = {0};
    size_t cursor = 0;
    cr_assert_null(find(&m, 1, 1));
    cr_assert_null(hashmap_next(&m, &cursor));
    hashmap_close(&m);
}

Test(hashmap, entries_of_the_same_hash_are_told_apart)
{
    struct hashmap m = {0};
    struct entry e[5] = {{.key = 0}, {.key = 1}, {.key = 2}, {.key = 3}};
    e[4].key = 4;
    for (unsigned i = 0; i < 5; i++) {
        hashmap_add(&m, &e[i].node, 77);
    }
    hashmap_remove(&m, &e[1].node);
    hashmap_remove(&m, &e[3].node);
    for (unsigned i = 0; i < 5; i++) {
        struct entry *want = i == 1 || i == 3 ? NULL : &e[i];
        cr_assert_eq(find(&m, 77, i), want);
    }
    cr_assert_eq(m.count, 3);
    hashmap_close(&m);
}

Test(hashmap, removal_in_any_order_leaves_the_others)
{
    for (unsigned mask = 0; mask < 64; mask++) {
        struct hashmap m = {0};
        struct entry e[6];
        for (unsigned i = 0; i < 6; i++) {
            e[i] = (struct entry){.key = i};
            hashmap_add(&m, &e[i].node, i % 2 == 0 ? 15 : 0); /* wraps */
        }
        for (unsigned i = 6; i-- > 0;) {
            if ((mask >> i & 1) != 0) {
                hashmap_remove(&m, &e[i].node);
            }
        }
        for (unsigned i = 0; i < 6; i++) {
            struct entry *want = (mask >> i & 1) != 0 ? NULL : &e[i];
            cr_assert_eq(find(&m, i % 2 == 0 ? 15 : 0, i), want);
        }
        hashmap_close(&m);
    }
}

/* Against an array of flags, with few enough hashes that they collide. */
Test(hashmap, random_adds_and_removes_agree_with_a_model)
{
    enum { N = 3000 };
    struct entry *e = calloc(N, sizeof *e);
    struct hashmap m = {0};
    struct rand rnd;
    rand_seed(&rnd, 3);
    size_t count = 0;
    for (int step = 0; step < 200000; step++) {
        /* phases of growing and of shrinking */
        bool grow = step / 20000 % 2 == 0;
        unsigned i = (unsigned)rand_below(&rnd, N);
        uint64_t hash = hash_u64(i / 3);
        e[i].key = i;
        cr_assert_eq(find(&m, hash, i), e[i].in ? &e[i] : NULL);
        if (!e[i].in && (grow || rand_below(&rnd, 8) == 0)) {
            hashmap_add(&m, &e[i].node, hash);
            e[i].in = true;
            count++;
        } else if (e[i].in && (!grow || rand_below(&rnd, 8) == 0)) {
            hashmap_remove(&m, &e[i].node);
            e[i].in = false;
            count--;
        }
        cr_assert_eq(m.count, count);
        cr_assert_leq(m.used, m.cap);
    }
    size_t cursor = 0;
    size_t seen = 0;
    for (struct hashmap_node *n; (n = hashmap_next(&m, &cursor)) != NULL;) {
        cr_assert(container_of(n, struct entry, node)->in);
        seen++;
    }
    cr_assert_eq(seen, count);
    hashmap_close(&m);
    free(e);
}

Test(hashmap, entries_can_be_removed_while_iterating)
{
    enum { N = 1000 };
    struct entry *e = calloc(N, sizeof *e);
    struct hashmap m = {0};
    for (unsigned i = 0; i < N; i++) {
        e[i].key = i;
        hashmap_add(&m, &e[i].node, hash_u64(i));
    }
    size_t cursor = 0;
    size_t seen = 0;
    for (struct hashmap_node *n; (n = hashmap_next(&m, &cursor)) != NULL;) {
        seen++;
        if (container_of(n, struct entry, node)->key % 3 != 0) {
            hashmap_remove(&m, n);
        }
    }
    cr_assert_eq(seen, N);
    cr_assert_eq(m.count, 334);
    for (unsigned i = 0; i < N; i++) {
        cr_assert_eq(find(&m, hash_u64(i), i), i % 3 == 0 ? &e[i] : NULL);
    }
    hashmap_close(&m);
    free(e);
}

Test(hashmap, coming_and_going_does_not_grow_the_table)
{
    struct entry e[4] = {0};
    struct hashmap m = {0};
    for (unsigned i = 0; i < 100000; i++) {
        struct entry *x = &e[i % 4];
        if (i >= 4) {
            hashmap_remove(&m, &x->node);
        }
        hashmap_add(&m, &x->node, hash_u64(i));
    }
    cr_assert_leq(m.cap, 16);
    hashmap_close(&m);
}

Test(u64map, put_get_and_remove)
{
    struct u64map m = {0};
    int a = 0;
    int b = 0;
    cr_assert_null(u64map_get(&m, 0));
    cr_assert_null(u64map_remove(&m, 0));
    cr_assert_null(u64map_put(&m, 0, &a));
    cr_assert_null(u64map_put(&m, UINT64_MAX, &b));
    cr_assert_eq(u64map_get(&m, 0), &a);
    cr_assert_eq(u64map_put(&m, 0, &b), &a);
    cr_assert_eq(m.count, 2);
    cr_assert_eq(u64map_remove(&m, 0), &b);
    cr_assert_null(u64map_get(&m, 0));
    cr_assert_null(u64map_remove(&m, 0));
    cr_assert_eq(u64map_get(&m, UINT64_MAX), &b);
    u64map_close(&m);
}

Test(u64map, random_changes_agree_with_a_model)
{
    enum { N = 2000 };
    static char places[N];
    static bool in[N];
    struct u64map m = {0};
    struct rand rnd;
    rand_seed(&rnd, 4);
    size_t count = 0;
    for (int step = 0; step < 200000; step++) {
        size_t i = rand_below(&rnd, N);
        void *want = in[i] ? &places[i] : NULL;
        cr_assert_eq(u64map_get(&m, i), want);
        if (rand_below(&rnd, 2) == (uint64_t)(step / 20000 % 2)) {
            cr_assert_eq(u64map_put(&m, i, &places[i]), want);
            in[i] = true;
            count += want == NULL ? 1 : 0;
        } else {
            cr_assert_eq(u64map_remove(&m, i), want);
            in[i] = false;
            count -= want != NULL ? 1 : 0;
        }
        cr_assert_eq(m.count, count);
    }
    size_t cursor = 0;
    size_t seen = 0;
    uint64_t key = 0;
    for (void *v; (v = u64map_next(&m, &cursor, &key)) != NULL; seen++) {
        cr_assert_eq(v, &places[key]);
        cr_assert(in[key]);
    }
    cr_assert_eq(seen, count);
    u64map_close(&m);
}
