#include "admin/http/monitoring/checks/sinks.h"
#include "admin/http/monitoring/findings/rows.h"
#include "plugins/kit/error_line.h"

#include <criterion/criterion.h>

Test(findings, every_kind_has_its_own_name_and_a_limit)
{
    for (size_t kind = 0; kind < ALARM_KINDS; kind++) {
        cr_assert_eq(alarm_kind_of(bytes_str(alarm_kinds[kind].name)),
                     &alarm_kinds[kind]);
        cr_assert_gt(alarm_kinds[kind].limit, 0);
    }
}

Test(findings, only_complete_commands_are_listed)
{
    char longest[SHELL_WORD_SIZE] = {0};
    memset(longest, 'x', SHELL_WORD_SIZE - 2);
    const char *const names[] = {"--all", "a\nb", longest, "it's $x",
                                 longest + 1};
    struct findings found = {0};
    struct finding *f = findings_add(&found, ALARM_DROPS, NO_SUBJECT, "lost");
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        finding_advise(f, "run");
        finding_command(f, "echo %s", SHELL_WORD(bytes_str(names[i])));
    }
    struct reader in = reader_of(buf_bytes(&f->commands));
    cr_assert(bytes_equal_str(reader_blob(&in), "echo 'it'\\''s $x'"));
    cr_assert_eq(reader_blob(&in).len, strlen("echo ") + SHELL_WORD_SIZE - 1);
    cr_assert(reader_done(&in));
    findings_close(&found);
}

Test(findings, a_sinks_error_loses_what_can_quote_a_message)
{
    static const char *const cases[][2] = {
        {"the service responded with status 422: x (SQLSTATE 12345)",
         "the service responded with status 422"},
        {"max_attempts (3) reached: the service responded with status 500: x",
         "max_attempts (3) reached: the service responded with status 500"},
        {"invalid input syntax for type integer: \"x\" (SQLSTATE 22P02)",
         "PostgreSQL reported SQLSTATE 22P02"},
        {"null value in column \"a\" of x (SQLSTATE P0001)",
         "PostgreSQL reported SQLSTATE P0001"},
        {"Kafka topic x: Broker: Invalid topic", "Kafka: Invalid topic"},
        {"libpq: connection refused", "libpq: connection refused"},
    };
    char out[SINK_ERROR_SIZE];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cr_assert_str_eq(sink_error_without_data(out, cases[i][0]),
                         cases[i][1]);
    }
    char truncated[SINK_ERROR_SIZE] = {0};
    memset(truncated, 'x', sizeof truncated - 1);
    cr_assert_null(strchr(sink_error_without_data(out, truncated), 'x'));
}

Test(findings, a_long_postgresql_error_is_hidden_wherever_it_is_cut)
{
    char value[281] = {0}; /* as much as a sink keeps of the server's message */
    memset(value, '#', sizeof value - 1);
    for (unsigned attempts = 2; attempts < 100000; attempts *= 10) {
        char error[SINK_ERROR_SIZE];
        char out[SINK_ERROR_SIZE];
        (void)error_line(error,
                         "max_attempts (%u) reached: %s (SQLSTATE 42000)",
                         attempts, value);
        cr_assert_null(strchr(sink_error_without_data(out, error), '#'));
    }
}

static json_t *add_row(json_t *rows, const char *node, const char *name,
                       const char *from, const char *to)
{
    json_t *row =
        json_pack("{ss ss ss ss ss}", "node", node, "name", name, "message",
                  node, "activate_at", from, "deactivate_at", to);
    alarm_row_complete(row);
    json_array_append_new(rows, row);
    return row;
}

static void expect_merged(json_t *rows, const char *expected)
{
    json_t *merged = alarm_rows_merge(rows);
    struct buf text = {0};
    for (size_t i = 0; i < json_array_size(merged); i++) {
        const json_t *row = json_array_get(merged, i);
        buf_printf(&text, "%s*%zu ",
                   json_string_value(json_object_get(row, "name")),
                   json_array_size(json_object_get(row, "nodes")));
    }
    cr_assert_str_eq((const char *)text.data, expected);
    buf_close(&text);
    json_decref(merged);
}

Test(findings, two_disks_are_two_causes_but_one_group_is_one)
{
    json_t *rows = json_array();
    add_row(rows, "a", "disk_low", "5", "infinity");
    add_row(rows, "b", "disk_low", "5", "infinity");
    add_row(rows, "a", "dead_letters/g", "6", "infinity");
    add_row(rows, "b", "dead_letters/g", "2", "infinity");
    add_row(rows, "b", "memory_full", "1", "infinity");
    expect_merged(rows,
                  "memory_full*1 disk_low*1 disk_low*1 dead_letters/g*2 ");
}

Test(findings, separate_episodes_stay_separate)
{
    json_t *rows = json_array();
    add_row(rows, "a", "node_down/c", "1", "3");
    add_row(rows, "b", "node_down/c", "2", "4");
    add_row(rows, "b", "node_down/c", "5", "6");
    expect_merged(rows, "node_down/c*1 node_down/c*2 ");
}

Test(findings, a_cause_hides_nothing_more_severe)
{
    static const char *const effects[] = {"dead_letters/g", "messages_dropped"};
    json_t *rows = json_array();
    add_row(rows, "a", "group_ended/g", "1", "infinity");
    for (size_t i = 0; i < 2; i++) {
        json_object_set_new(add_row(rows, "b", effects[i], "1", "infinity"),
                            "caused_by", json_pack("[s]", "group_ended/g"));
    }
    expect_merged(rows, "messages_dropped*1 group_ended/g*1 ");
}
