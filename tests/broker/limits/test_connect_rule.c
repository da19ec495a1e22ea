/* The expected answers are the table in the manual. */
#include "base/io/file.h"
#include "broker/limits/connect_rule.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#define MANUAL           SOURCE_DIR "/docs/operations/clustering.md"
#define MANUAL_BYTES_MAX (1U << 20U)

static const struct row {
    const char *name;
    struct connect_facts facts;
} rows[] = {
    {"Clean, MQTT 3", {.mqtt_5 = false}},
    {"Clean, MQTT 5.0", {.mqtt_5 = true}},
    {"Clean, MQTT 5.0, returning", {.mqtt_5 = true, .expected = true}},
    {"Clean, disconnected with 0x9C in the last 15 s",
     {.mqtt_5 = true, .expected = true, .blocked = true}},
    {"The same, if that was for its first packet after CONNECT",
     {.mqtt_5 = true, .blocked = true}},
    {"Will", {.will = true}},
    {"Persistent session", {.persistent = true}},
    {"Will or persistent session, returning", {.will = true, .expected = true}},
    {"Will or persistent session, returning",
     {.persistent = true, .expected = true}},
    {"Mosquitto bridge with a persistent session",
     {.bridge = true, .persistent = true, .expected = true}},
    {"Clean, banned", {.mqtt_5 = true, .ban = CONNECT_BANNED}},
    {"Clean, its ban has ended only by this host's clock",
     {.mqtt_5 = true, .ban = CONNECT_BAN_ENDED}},
};

enum column { RUNNING, STARTING, DATABASE, CATCHING_UP, COLUMNS };

static struct connect_facts on_node(struct connect_facts f, unsigned column)
{
    f.starting = column != RUNNING;
    f.needs_database = column == DATABASE;
    f.catching_up = column == CATCHING_UP;
    return f;
}

/* Takes a client through all stages. Valid until the next call. */
static const char *answer(struct connect_facts f)
{
    static char code[sizeof "0xFF"];
    struct connect_verdict v = connect_rule_decide(&f);
    while (v.action == CONNECT_PROCEED && f.stage != CONNECT_AT_REGISTRY) {
        f.stage++;
        v = connect_rule_decide(&f);
    }
    if (v.action != CONNECT_REFUSE) {
        return v.action == CONNECT_HOLD ? "held" : "local";
    }
    f.expected |= v.expect;
    (void)snprintf(code, sizeof code, "0x%02X", v.reason);
    return connect_rule_is_silent(&f, v.reason) ? "closed" : code;
}

Test(connect_rule, the_manual_has_each_answer)
{
    struct buf manual = {0};
    cr_assert_eq(file_read(&manual, MANUAL, MANUAL_BYTES_MAX), 0);
    buf_add_u8(&manual, 0);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char line[256];
        int n = snprintf(line, sizeof line, "| %s |", rows[i].name);
        for (unsigned column = 0; column < COLUMNS; column++) {
            n += snprintf(line + n, sizeof line - (size_t)n, " %s |",
                          answer(on_node(rows[i].facts, column)));
        }
        cr_expect(strstr((const char *)manual.data, line) != NULL, "%s", line);
    }
    buf_close(&manual);
}

Test(connect_rule, refuse_without_quorum_neither_closes_nor_redirects)
{
    for (size_t i = 0; i < COLUMNS * (sizeof rows / sizeof rows[0]); i++) {
        struct connect_facts f = on_node(rows[i / COLUMNS].facts, i % COLUMNS);
        f.refuses = true;
        const char *allowed = f.catching_up ? "held" : "local 0x88 0x8A";
        cr_expect(strstr(allowed, answer(f)) != NULL, "cell %zu", i);
    }
}

Test(connect_rule, a_starting_node_first_holds_every_client_for_a_while)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct connect_facts f = on_node(rows[i].facts, CATCHING_UP);
        f.searching = true;
        cr_expect_str_eq(answer(f), "held");
        f.overdue = true;
        cr_expect_str_eq(answer(f), f.bridge ? "0x88" : "closed");
    }
}

Test(connect_rule, the_rare_states_of_a_node_admit_no_client)
{
    cr_expect_str_eq(answer((struct connect_facts){.not_member = true}),
                     "0x9C");
    cr_expect_str_eq(answer((struct connect_facts){.log_full = true}), "0x88");
}
