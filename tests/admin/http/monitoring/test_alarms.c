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

/* One look; "x" sees the disk low. */
static void look(const char *seen)
{
    for (; *seen != '\0'; seen++) {
        if (*seen == 'x') {
            alarms_see(all, ALARM_DISK_LOW, NULL, "at %llu",
                       (unsigned long long)now_ms);
        }
        alarms_settle(all, now_ms);
        now_ms += LOOK_MS;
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
    cr_assert_eq(alarms_active(all, ALARM_DISK_LOW), 0u);
}

Test(alarms, it_begins_when_it_was_seen_first)
{
    look("xxx");
    cr_assert_eq(begun, 1u);
    cr_assert_eq(alarms_active(all, ALARM_DISK_LOW), 1u);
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
    cr_assert_eq(alarms_active(all, ALARM_DISK_LOW), 0u);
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

Test(alarms, subjects_are_alarms_of_their_own_and_bounded)
{
    for (unsigned turn = 0; turn < ALARM_LOOKS; turn++) {
        for (unsigned i = 0; i < ALARMS_MAX + 10; i++) {
            char node[16];
            (void)snprintf(node, sizeof node, "n%u", i);
            alarms_see(all, ALARM_NODE_DOWN, node, "gone");
        }
        alarms_settle(all, now_ms);
    }
    cr_assert_eq(alarms_active(all, ALARM_NODE_DOWN), ALARMS_MAX);
    cr_assert_eq(begun, ALARMS_MAX);
}
