#include "base/dictionary.h"

#include "base/hash.h"
#include "base/thread.h"

#include <criterion/criterion.h>
#include <stdatomic.h>

static struct dictionary d = DICTIONARY_EMPTY;

static void teardown(void)
{
    dictionary_clear(&d);
}

TestSuite(dictionary, .init = hash_init, .fini = teardown, .timeout = 60);

static void copy(void *ctx, struct bytes value)
{
    buf_clear(ctx);
    buf_add(ctx, value.p, value.len);
}

static void set(const char *name, const char *value)
{
    dictionary_set(&d, bytes_str(name), bytes_str(value));
}

static void expect(const char *name, const char *value)
{
    struct buf got = {0};
    cr_assert_eq(dictionary_get(&d, bytes_str(name), copy, &got), value != NULL,
                 "%s", name);
    cr_assert(bytes_equal(buf_bytes(&got), bytes_str(value)), "%s", name);
    buf_close(&got);
}

Test(dictionary, keeps_the_last_value_of_a_name)
{
    expect("a", NULL);
    set("a", "1");
    set("", "2"); /* a name too */
    set("a", "3");
    expect("a", "3");
    expect("", "2");
    cr_assert_eq(dictionary_count(&d), 2);
    set("a", "");
    set("b", "");
    expect("a", NULL);
    cr_assert_not(dictionary_has(&d, bytes_str("a")));
    cr_assert(dictionary_has(&d, bytes_str("")));
    dictionary_clear(&d);
    cr_assert_eq(dictionary_count(&d), 0);
    set("a", "4");
    expect("a", "4");
}

static atomic_bool over;

static void check_whole(void *ctx, struct bytes value)
{
    size_t *seen = ctx;
    for (size_t i = 1; i < value.len; i++) {
        cr_assert_eq(value.p[i], value.p[0]);
    }
    (*seen)++;
}

static void read_all_the_time(void *arg)
{
    while (!atomic_load(&over)) {
        (void)dictionary_get(&d, bytes_str("x"), check_whole, arg);
    }
}

Test(dictionary, readers_see_whole_values_and_hold_no_writer_up)
{
    size_t seen[2] = {0};
    char value[100];
    set("x", "0");
    struct thread *readers[2];
    for (size_t i = 0; i < 2; i++) {
        readers[i] = thread_start("reader", read_all_the_time, &seen[i]);
    }
    for (int i = 0; i < 2000; i++) {
        memset(value, 'a' + i % 26, sizeof value);
        dictionary_set(&d, bytes_str("x"),
                       bytes_of(value, 1 + (size_t)i % sizeof value));
    }
    atomic_store(&over, true);
    for (size_t i = 0; i < 2; i++) {
        thread_join(readers[i]);
    }
    cr_assert(dictionary_has(&d, bytes_str("x")));
}
