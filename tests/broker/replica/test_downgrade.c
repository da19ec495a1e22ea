#include "broker/replica/downgrade.h"
#include "broker/state/ground/command.h"

#include <criterion/criterion.h>

/* With `level_3`, as a worker writes it; else as version 0.2.0 would. */
static void put_commands(struct buf *out, bool level_3)
{
    const struct command_report report = {.kind = REPORT_RIGHTS};
    const struct command release = {.type = COMMAND_RELEASE,
                                    .release = {.session = 1}};
    struct buf ranges = {0};
    struct buf reports = {0};
    struct buf sent = {0};
    command_ack_put(&ranges, &(struct command_ack_range){.first = 7});
    if (level_3) {
        command_report_put(&ranges, &report);
        command_report_put(&reports, &report);
        command_sent_put(&sent, &(struct command_sent){1, 2});
    }
    const struct command commands[] = {
        release,
        {.type = COMMAND_ACK, .ack = {buf_bytes(&ranges), level_3 ? 2 : 1}},
        release,
        {.type = COMMAND_ACK, .ack = {buf_bytes(&reports), level_3 ? 1 : 0}},
        {.type = COMMAND_CLOSED,
         .closed = {.session = 5,
                    .unsent_from = 6,
                    .excused = level_3,
                    .sent_known = level_3,
                    .sent = buf_bytes(&sent)}},
        {.type = COMMAND_PUBLISH,
         .publish.message = {.topic = bytes_str("t"),
                             .publisher = bytes_of("\0\1c", level_3 ? 3 : 0)}},
        /* The repeat of a QoS 2 step can be proposed as a PUBLISH. */
        {.type = COMMAND_STEP,
         .publish = {.message = {.topic = bytes_str("t"),
                                 .qos = 2,
                                 .publisher =
                                     bytes_of("\0\1c", level_3 ? 3 : 0)},
                     .step.job = 1}},
        release};
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        command_encode(out, &commands[i]);
    }
    buf_close(&ranges);
    buf_close(&reports);
    buf_close(&sent);
}

Test(downgrade, nothing_of_level_3_remains_and_all_else_does)
{
    struct buf commands = {0};
    struct buf expected = {0};
    put_commands(&commands, true);
    put_commands(&expected, false);
    for (int pass = 0; pass < 2; pass++) {
        downgrade_to_level_2(&commands);
        cr_assert(bytes_equal(buf_bytes(&commands), buf_bytes(&expected)));
    }
    buf_close(&commands);
    buf_close(&expected);
}
