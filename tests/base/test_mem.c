#include "base/mem.h"

#include <criterion/criterion.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>

Test(mem, zero_bytes_give_a_pointer_of_its_own)
{
    void *a = mem_alloc(0);
    void *b = mem_zalloc(0, 8);
    cr_assert_neq(a, b);
    mem_free(a);
    mem_free(b);
}

Test(mem, zalloc_gives_zeros)
{
    unsigned char *p = mem_zalloc(16, 4);
    for (int i = 0; i < 64; i++) {
        cr_assert_eq(p[i], 0);
    }
    mem_free(p);
}

Test(mem, zalloc_stops_when_the_product_overflows, .signal = SIGABRT)
{
    volatile size_t huge = SIZE_MAX / 2;
    (void)mem_zalloc(huge, 3);
}

Test(mem, grow_stops_when_the_product_overflows, .signal = SIGABRT)
{
    size_t cap = 0;
    volatile size_t huge = SIZE_MAX / 2;
    (void)mem_grow(NULL, &cap, huge, 8);
}

Test(mem, strndup_stops_when_the_size_overflows, .signal = SIGABRT)
{
    volatile size_t huge = SIZE_MAX;
    (void)mem_strndup("x", huge);
}

Test(mem, grow_keeps_the_contents_and_doubles)
{
    size_t cap = 0;
    unsigned *p = NULL;
    unsigned moves = 0;
    for (unsigned i = 0; i < 1000; i++) {
        size_t before = cap;
        p = mem_grow(p, &cap, i + 1, sizeof *p);
        moves += cap != before ? 1 : 0;
        cr_assert_geq(cap, i + 1);
        p[i] = i;
    }
    for (unsigned i = 0; i < 1000; i++) {
        cr_assert_eq(p[i], i);
    }
    cr_assert_leq(moves, 12);
    mem_free(p);
}

Test(mem, grow_goes_straight_to_a_large_need)
{
    size_t cap = 0;
    char *p = mem_grow(NULL, &cap, 5000, 1);
    cr_assert_eq(cap, 5000);
    char *same = mem_grow(p, &cap, 5000, 1);
    cr_assert_eq(same, p);
    mem_free(p);
}

Test(mem, copies_are_equal_and_separate)
{
    char text[] = "abc";
    char *dup = mem_dup(text, sizeof text);
    char *part = mem_strndup(text, 2);
    char *whole = mem_strdup(text);
    text[0] = 'x';
    cr_assert_str_eq(dup, "abc");
    cr_assert_str_eq(part, "ab");
    cr_assert_str_eq(whole, "abc");
    mem_free(dup);
    mem_free(part);
    mem_free(whole);
}

Test(mem, a_copy_of_nothing_may_come_from_null)
{
    void *dup = mem_dup(NULL, 0);
    char *text = mem_strndup(NULL, 0);
    cr_assert_str_eq(text, "");
    mem_free(dup);
    mem_free(text);
}

Test(mem, printf_formats_text_of_any_length)
{
    char *text = mem_printf("%s-%0500d", "n", 7);
    cr_assert_eq(strlen(text), 502);
    cr_assert_eq(text[501], '7');
    mem_free(text);
}
