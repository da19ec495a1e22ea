#include "base/mem.h"
#include "broker/state/ground/groups/stream_marks.h"

#include <criterion/criterion.h>

#define MESSAGES UINT64_C(300000)

static struct stream_marks *marks;

static void teardown(void)
{
    mem_free(marks);
}

TestSuite(stream_marks, .fini = teardown);

/* Message n has the ts 10 n + 10. */
static void trim(uint64_t from, uint64_t to)
{
    struct buf list = {0};
    struct stream_mark last = {0};
    for (uint64_t n = from; n < to; n++) {
        stream_mark_encode(&list, &last, (struct stream_mark){n, 10 * n + 10});
    }
    cr_assert(stream_marks_add(&marks, buf_bytes(&list)));
    buf_close(&list);
}

static void reload(void)
{
    struct buf row = {0};
    stream_marks_encode(&row, marks);
    mem_free(marks);
    marks = NULL;
    struct reader r = reader_of(buf_bytes(&row));
    cr_assert(stream_marks_add(&marks, reader_blob(&r)));
    buf_close(&row);
}

Test(stream_marks, a_small_gap_is_exact_and_a_large_one_nearly_so)
{
    trim(0, MESSAGES / 2);
    reload();
    trim(MESSAGES / 3, MESSAGES);
    for (uint64_t gap = 0; gap < MESSAGES; gap += 1 + gap / 100) {
        uint64_t found =
            stream_marks_count(marks, 10 * (MESSAGES - gap) + 1, MESSAGES);
        uint64_t error =
            gap <= STREAM_MARKS_EXACT ? 0 : gap / STREAM_MARKS_PRECISION;
        cr_assert(found <= gap && found >= gap - error, "%u for %u",
                  (unsigned)found, (unsigned)gap);
    }
    cr_assert_eq(stream_marks_count(marks, 2, MESSAGES), MESSAGES);
}

Test(stream_marks, a_message_that_is_still_stored_does_not_count)
{
    cr_assert_eq(stream_marks_count(NULL, 2, 5), 0);
    trim(0, 10);
    cr_assert_eq(stream_marks_count(marks, 50, 5), 1);
    cr_assert_eq(stream_marks_count(marks, 70, 5), 0);
    cr_assert_not(stream_marks_add(&marks, bytes_str("\x01")));
}
