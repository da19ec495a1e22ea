#include "admin/http/monitoring/alarms.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define LOOK_MS 2000u

static struct alarms *all;
static uint64_t now_ms;
static unsigned begun, ended;

static void told(void *ctx, const struct alarm *a)
{
    begun += a->active;
    ended += !a->active;
}

static void set_up(void)
{
    all = alarms_create(told, NULL);
    now_ms = 1000000;
}

static void tear_down(void)
{
    alarms_destroy(all);
}

TestSuite(alarms, .init = set_up, .fini = tear_down);

static void keep(struct findings *found, unsigned looks)
{
    for (unsigned i = 0; i < looks; i++) {
        alarms_see(all, found);
        alarms_settle(all, now_ms);
        now_ms += LOOK_MS;
    }
    findings_close(found);
}

/* One look; "x" sees the disk low. */
static void look(const char *seen)
{
    for (; *seen != '\0'; seen++) {
        struct findings found = {0};
        if (*seen == 'x') {
            findings_add(&found, ALARM_DISK_LOW, NO_SUBJECT, "at %llu",
                         (unsigned long long)now_ms);
        }
        keep(&found, 1);
    }
}

static const char *text_of(bool active, const char *name)
{
    static char text[128];
    json_t *rows = alarms_json(all, active, now_ms);
    const char *value =
        json_string_value(json_object_get(json_array_get(rows, 0), name));
    (void)snprintf(text, sizeof text, "%s", value == NULL ? "" : value);
    json_decref(rows);
    return text;
}

Test(alarms, a_flicker_is_none)
{
    look("xx-xx--xx");
    cr_assert_eq(begun, 0u);
    cr_assert_eq(alarms_active(all, ALARM_DISK_LOW, SEVERITY_WARNING), 0u);
}

Test(alarms, it_begins_when_it_was_seen_first)
{
    look("xxx");
    cr_assert_eq(begun, 1u);
    cr_assert_eq(alarms_active(all, ALARM_DISK_LOW, SEVERITY_WARNING), 1u);
    cr_assert_str_eq(text_of(true, "activate_at"), "1970-01-01T00:16:40.000Z");
    cr_assert_str_eq(text_of(true, "deactivate_at"), "infinity");
    cr_assert_str_eq(text_of(true, "message"), "at 1004000");
}

Test(alarms, a_gap_does_not_end_it)
{
    look("xxx--x-x");
    cr_assert_eq(ended, 0u);
    look("---");
    cr_assert_eq(ended, 1u);
    cr_assert_eq(alarms_active(all, ALARM_DISK_LOW, SEVERITY_WARNING), 0u);
    cr_assert_str_eq(text_of(false, "name"), "disk_low");
    alarms_forget(all);
    cr_assert_str_eq(text_of(false, "name"), "");
}

Test(alarms, what_is_over_is_bounded)
{
    for (unsigned i = 0; i < ALARMS_MAX_BEFORE + 10; i++) {
        look("xxx---");
    }
    json_t *rows = alarms_json(all, false, now_ms);
    cr_assert_eq(json_array_size(rows), ALARMS_MAX_BEFORE);
    json_decref(rows);
    cr_assert_eq(ended, ALARMS_MAX_BEFORE + 10);
}

Test(alarms, subjects_are_bounded_and_displace_nothing_more_severe)
{
    unsigned limit = alarm_kinds[ALARM_GROUP_FULL].limit;
    struct findings found = {0};
    for (unsigned i = 0; i < limit + 10; i++) {
        struct finding *f = findings_add(&found, ALARM_GROUP_FULL,
                                         bytes_of(&i, sizeof i), "full");
        finding_advise(f, "run");
        finding_command(f, "true");
    }
    findings_add_as(&found, ALARM_GROUP_FULL, SEVERITY_CRITICAL,
                    bytes_str("last"), "lost");
    keep(&found, ALARM_LOOKS);
    cr_assert_eq(alarms_active(all, ALARM_GROUP_FULL, SEVERITY_WARNING), limit);
    cr_assert_eq(alarms_active(all, ALARM_GROUP_FULL, SEVERITY_CRITICAL), 1);
}

Test(alarms, a_notice_becomes_a_warning_in_place)
{
    struct findings found = {0};
    findings_add(&found, ALARM_NODE_DOWN, bytes_str("n"), "gone");
    keep(&found, alarm_kinds[ALARM_NODE_DOWN].grace_s);
    cr_assert_str_eq(text_of(true, "severity"), "notice");
    findings_add(&found, ALARM_NODE_DOWN, bytes_str("n"), "gone");
    keep(&found, 5);
    cr_assert_str_eq(text_of(true, "severity"), "warning");
    cr_assert_str_eq(text_of(true, "activate_at"), "1970-01-01T00:16:40.000Z");
    cr_assert_eq(begun, 2);
    cr_assert_eq(ended, 0);
}

Test(alarms, the_history_keeps_the_fields_in_the_released_format)
{
    struct findings found = {0};
    struct buf stored = {0};
    finding_advise(findings_add_as(&found, ALARM_DROPS, SEVERITY_NOTICE,
                                   NO_SUBJECT, "a; b"),
                   "c");
    keep(&found, ALARM_LOOKS);
    alarms_encode(all, now_ms, &stored);
    cr_assert(alarms_decode(all, buf_bytes(&stored)));
    cr_assert_str_eq(text_of(false, "severity"), "notice");
    cr_assert_str_eq(text_of(false, "summary"), "a; b");
    cr_assert_str_eq(text_of(false, "remedy"), "c");

    struct reader in = reader_of(buf_bytes(&stored));
    cr_assert(bytes_equal_str(reader_blob(&in), "messages_dropped"));
    cr_assert_str_eq((const char *)reader_blob(&in).p, "a; b; c");
    cr_assert_eq(reader_left(&in), 16);
    buf_close(&stored);
}

Test(alarms, an_older_history_is_completed_and_loses_its_payloads)
{
    struct buf stored = {0};
    buf_add_blob(&stored, bytes_str("sink_failing/s"));
    buf_add_blob(&stored, bytes_str("fails (backlog: 1); check it: secret"));
    buf_add_u64(&stored, 1);
    buf_add_u64(&stored, 2);
    cr_assert(alarms_decode(all, buf_bytes(&stored)));
    cr_assert_str_eq(text_of(false, "severity"), "warning");
    cr_assert_str_eq(text_of(false, "subject"), "s");
    cr_assert_str_eq(text_of(false, "message"), "fails (backlog: 1); check it");
    buf_close(&stored);
}
