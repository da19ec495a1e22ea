#include "broker/filter/shape.h"

#include "base/hash.h"

#include <criterion/criterion.h>

static struct filter_path filter(const char *text)
{
    struct filter_path p = {0};
    cr_assert(filter_path_of_filter(&p, bytes_str(text)));
    return p;
}

static struct filter_path topic(const char *text)
{
    struct filter_path p = {0};
    cr_assert(filter_path_of_topic(&p, bytes_str(text)));
    return p;
}

Test(filter_shape, a_filter_is_taken_apart)
{
    struct filter_path p = filter("a/+//+/#");
    cr_assert_eq(p.levels, 4);
    cr_assert(p.multi);
    cr_assert_eq(p.mask[0], 0xA);
    cr_assert(bytes_equal_str(filter_path_level(&p, 0), "a"));
    cr_assert_eq(filter_path_level(&p, 2).len, 0);
    p = filter("#");
    cr_assert_eq(p.levels, 0);
    p = filter("a");
    cr_assert_eq(p.levels, 1);
    cr_assert_not(p.multi);
}

Test(filter_shape, a_levels_hash_depends_on_its_place)
{
    hash_init();
    struct filter_path p = topic("x/x");
    cr_assert_neq(filter_path_hash(&p, 0), filter_path_hash(&p, 1));
    struct filter_path q = topic("y/x");
    cr_assert_neq(filter_path_hash(&p, 0), filter_path_hash(&q, 0));
    cr_assert_eq(filter_path_hash(&p, 1), filter_path_hash(&q, 1));
}

/* The key under the right shape, and only that, leads to the filter. */
static bool leads_to(const char *name, const char *text)
{
    struct shape_set set = {0};
    struct filter_path f = filter(text);
    uint16_t id = shape_take(&set, &f);
    uint64_t key = shape_filter_key(shape_at(&set, id), &f);
    struct filter_path t = topic(name);
    struct shape_probe probes[SHAPE_PROBES_MAX];
    size_t n = shape_probes(&set, &t, probes);
    bool found = n == 1 && probes[0].key == key && probes[0].id == id;
    bool text_too =
        n == 1 && shape_text_matches(probes[0].shape, bytes_str(text), &t);
    cr_assert_eq(found, text_too, "%s %s", name, text);
    shape_set_close(&set);
    return found;
}

Test(filter_shape, a_topic_has_the_key_of_each_filter_that_matches)
{
    cr_assert(leads_to("a/b/c", "a/b/c") && leads_to("a/b/c", "a/+/c") &&
              leads_to("a/b/c", "+/+/+") && leads_to("a/b/c", "a/#") &&
              leads_to("a/b/c", "a/b/c/#") && leads_to("a/b/c", "#") &&
              leads_to("a/b/c", "+/b/#") && leads_to("a//c", "a/+/c"));
    cr_assert_not(leads_to("a/b/c", "a/b") || leads_to("a/b/c", "c/b/a") ||
                  leads_to("a/b/c", "a/+/b") || leads_to("a/b/c", "b/#") ||
                  leads_to("a/b", "a/b/c/#") || leads_to("$a/b", "#") ||
                  leads_to("$a/b", "+/b") || leads_to("ab", "a"));
}

Test(filter_shape, sixteen_shapes_of_a_level_count_have_a_place)
{
    struct shape_set set = {0};
    uint16_t ids[17];
    struct filter_path p = filter("a/a/a/a/a");
    for (unsigned i = 0; i < 17; i++) {
        p.mask[0] = i;
        ids[i] = shape_take(&set, &p);
        cr_assert_eq(ids[i] == SHAPE_NONE, i == 16);
    }
    p.mask[0] = 3;
    cr_assert_eq(shape_take(&set, &p), ids[3]);
    cr_assert_eq(shape_find(&set, &p), ids[3]);
    shape_drop(&set, ids[3]);
    cr_assert_eq(shape_find(&set, &p), ids[3]);
    shape_drop(&set, ids[3]);
    cr_assert_eq(shape_find(&set, &p), SHAPE_NONE);
    p.mask[0] = 16;
    cr_assert_eq(shape_take(&set, &p), ids[3]);
    /* Another level count, and '#', have their own places. */
    p = filter("a/a/a");
    cr_assert_neq(shape_take(&set, &p), SHAPE_NONE);
    p = filter("a/a/a/a/a/#");
    cr_assert_neq(shape_take(&set, &p), SHAPE_NONE);
    shape_set_close(&set);
}
