#include "base/error.h"
#include "broker/state/ground/command.h"

#include <criterion/criterion.h>

static const struct command_report reports[] = {
    {.kind = REPORT_PACE,
     .session = UINT64_MAX,
     .conn = 2,
     .member = 3,
     .serial = 4,
     .window = 5,
     .limit = 6,
     .allowance = UINT32_MAX,
     .stalled = true},
    {.kind = REPORT_RETURN, .session = 1, .member = 3, .epoch = 7, .number = 8},
    {.kind = REPORT_TIMED_OUT, .job = 9, .number = 10, .excused = true},
    {.kind = REPORT_RIGHTS, .session = 11, .conn = 12},
    {.kind = REPORT_EXTENDED, .session = 13, .conn = 14},
    {.kind = REPORT_FAILED,
     .member = 3,
     .job = 9,
     .number = 10,
     .failure = {JOB_RETRY_AFTER, 500, {(const uint8_t *)"why", 3}}},
};
#define REPORTS (sizeof reports / sizeof *reports)

static bool are_equal(const struct command_report *a,
                      const struct command_report *b)
{
    return a->kind == b->kind && a->session == b->session &&
           a->conn == b->conn && a->member == b->member &&
           a->number == b->number && a->job == b->job &&
           a->serial == b->serial && a->epoch == b->epoch &&
           a->window == b->window && a->limit == b->limit &&
           a->allowance == b->allowance && a->stalled == b->stalled &&
           a->excused == b->excused && a->failure.action == b->failure.action &&
           a->failure.delay_ms == b->failure.delay_ms &&
           bytes_equal(a->failure.error, b->failure.error);
}

/* Encodes `c` into `bytes`, and decodes it again. */
static int round_trip(const struct command *c, struct buf *bytes,
                      struct command *out)
{
    buf_clear(bytes);
    command_encode(bytes, c);
    struct reader reader = reader_of(buf_bytes(bytes));
    return command_next(&reader, out);
}

static int decode_list(struct bytes list)
{
    struct buf bytes = {0};
    struct command out;
    int rc = round_trip(
        &(struct command){.type = COMMAND_ACK, .ack = {list, 1}}, &bytes, &out);
    buf_close(&bytes);
    return rc;
}

Test(command_report, reports_and_ranges_keep_their_order)
{
    struct buf list = {0};
    struct buf bytes = {0};
    for (size_t i = 0; i < REPORTS; i++) {
        command_report_put(&list, &reports[i]);
        command_ack_put(&list, &(struct command_ack_range){.first = i});
    }
    const struct command c = {.type = COMMAND_ACK,
                              .ack = {buf_bytes(&list), 2 * REPORTS}};
    struct command out;
    cr_assert_eq(round_trip(&c, &bytes, &out), 1);
    struct reader reader = reader_of(out.ack.ranges);
    struct command_ack_range range;
    struct buf copy = {0};
    for (size_t i = 0; i < REPORTS; i++) {
        cr_assert(command_ack_next(&reader, &range));
        cr_assert(range.kind == COMMAND_ACK_REPORT &&
                  !command_ack_is_group(range.kind));
        command_ack_put(&copy, &range);
        struct reader encoded = reader_of(range.report);
        struct command_report report;
        command_report_take(&encoded, &report);
        cr_assert(reader_done(&encoded) && are_equal(&report, &reports[i]));
        cr_assert(command_ack_next(&reader, &range) && range.first == i);
        command_ack_put(&copy, &range);
    }
    cr_assert(bytes_equal(buf_bytes(&copy), buf_bytes(&list)));
    buf_close(&copy);
    buf_close(&list);
    buf_close(&bytes);
}

Test(command_report, a_truncated_report_is_corrupt)
{
    for (size_t i = 0; i < REPORTS; i++) {
        struct buf list = {0};
        command_report_put(&list, &reports[i]);
        for (size_t len = 0; len < list.len; len++) {
            cr_assert_eq(decode_list(bytes_of(list.data, len)), ERR_CORRUPT);
        }
        cr_assert_eq(decode_list(buf_bytes(&list)), 1);
        buf_close(&list);
    }
}

Test(command_report, values_out_of_range_are_corrupt)
{
    static const uint8_t kind[] = {COMMAND_ACK_REPORT, REPORT_EXTENDED + 1, 1,
                                   1};
    static const uint8_t element[] = {COMMAND_ACK_REPORT + 1, REPORT_RIGHTS, 1,
                                      1};
    static const uint8_t flag[] = {
        COMMAND_ACK_REPORT, REPORT_TIMED_OUT, 1, 1, 1, 1, 1, 2};
    static const uint8_t epoch[] = {
        COMMAND_ACK_REPORT, REPORT_RETURN, 1, 1, 1, 128, 128, 128, 128, 16, 1};
    cr_assert_eq(decode_list(bytes_of(kind, sizeof kind)), ERR_CORRUPT);
    cr_assert_eq(decode_list(bytes_of(element, sizeof element)), ERR_CORRUPT);
    cr_assert_eq(decode_list(bytes_of(flag, sizeof flag)), ERR_CORRUPT);
    cr_assert_eq(decode_list(bytes_of(epoch, sizeof epoch)), ERR_CORRUPT);
}

Test(command_report, closed_carries_the_cause_and_what_was_sent)
{
    struct buf list = {0};
    struct buf bytes = {0};
    command_sent_put(&list, &(struct command_sent){300, 400});
    struct command c = {.type = COMMAND_CLOSED,
                        .closed = {.excused = true,
                                   .sent_known = true,
                                   .sent = buf_bytes(&list)}};
    struct command out;
    cr_assert_eq(round_trip(&c, &bytes, &out), 1);
    cr_assert(out.closed.excused && out.closed.sent_known);
    struct reader reader = reader_of(out.closed.sent);
    struct command_sent sent;
    cr_assert(command_sent_next(&reader, &sent));
    cr_assert(sent.member == 300 && sent.number == 400);
    cr_assert_not(command_sent_next(&reader, &sent));
    c.closed.sent.len--;
    cr_assert_eq(round_trip(&c, &bytes, &out), ERR_CORRUPT);
    buf_close(&list);
    buf_close(&bytes);
}
