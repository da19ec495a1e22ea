#include "broker/auth/ban.h"

#include "base/hash.h"
#include "tests/support/silent_events.h"

#include <criterion/criterion.h>

static struct machine *machine;
static struct bans *bans;
static uint64_t entries;

static void set_up(void)
{
    hash_init();
    machine = machine_create(
        &(struct machine_options){.self = 1, .events = &silent_events});
    bans = bans_create();
}

static void tear_down(void)
{
    bans_destroy(bans);
    machine_destroy(machine);
}

TestSuite(ban, .init = set_up, .fini = tear_down);

/* Through the machine, as the cluster does it; `until_ms` 1: taken back. */
static void ban(enum ban_as as, const char *who, uint64_t until_ms)
{
    struct buf name = {0};
    struct buf value = {0};
    struct buf batch = {0};
    struct ban b = {.as = as, .who = bytes_str(who), .until_ms = until_ms};
    struct machine_at at = {.index = ++entries, .stamp_ms = 1, .node = 1};
    cr_assert_null(ban_wrong(&b), "%s", ban_wrong(&b));
    ban_add_name(&name, as, b.who);
    if (until_ms != 1) {
        ban_add_value(&value, &b);
    }
    struct command c = {
        .type = COMMAND_SETTING,
        .setting = {.name = buf_bytes(&name), .value = buf_bytes(&value)}};
    command_encode(&batch, &c);
    cr_assert_eq(machine_apply(machine, &at, buf_bytes(&batch), NULL, 0), 1);
    cr_assert_eq(bans_note(bans, buf_bytes(&name), buf_bytes(&value)),
                 until_ms != 1);
    buf_close(&name);
    buf_close(&value);
    buf_close(&batch);
}

static bool held(const char *client_id, const char *username,
                 const char *address)
{
    struct ban_client c = {.client_id = bytes_str(client_id),
                           .username = bytes_str(username),
                           .address = bytes_str(address)};
    return bans_hold(bans, machine, &c, 1000);
}

Test(ban, exact_ones_hold_for_what_they_name)
{
    cr_assert_not(held("c", "u", "192.0.2.7"));
    ban(BAN_CLIENT_ID, "c", 0);
    cr_assert(held("c", "u", "192.0.2.7"));
    cr_assert_not(held("C", "c", "c"));
    ban(BAN_CLIENT_ID, "c", 1);
    cr_assert_not(held("c", "u", "192.0.2.7"));
    ban(BAN_USERNAME, "u", 0);
    cr_assert(held("c", "u", "192.0.2.7"));
    cr_assert_not(held("u", "", "192.0.2.7"));
    ban(BAN_ADDRESS, "192.0.2.8", 0);
    ban(BAN_ADDRESS, "2001:DB8:0::1", 0);
    cr_assert(held("d", "", "192.0.2.8"));
    cr_assert(held("d", "", "2001:db8::1"));
    cr_assert_not(held("d", "", "192.0.2.9"));
}

Test(ban, one_that_is_over_holds_no_longer)
{
    ban(BAN_CLIENT_ID, "c", 1000);
    ban(BAN_CLIENT_ID_PATTERN, "^c", 1000);
    cr_assert_not(held("c", "", "192.0.2.7"));
    ban(BAN_CLIENT_ID, "c", 1001);
    cr_assert(held("c", "", "192.0.2.7"));
    ban(BAN_CLIENT_ID, "c", 1);
    ban(BAN_CLIENT_ID_PATTERN, "^c", 1001);
    cr_assert(held("c", "", "192.0.2.7"));
}

Test(ban, patterns_are_perl_s)
{
    ban(BAN_CLIENT_ID_PATTERN, "^bot-\\d+$", 0);
    ban(BAN_USERNAME_PATTERN, "guest", 0);
    cr_assert(held("bot-17", "", "192.0.2.7"));
    cr_assert_not(held("bot-x", "bot-17", "192.0.2.7"));
    cr_assert(held("c", "a guest", "192.0.2.7"));
    ban(BAN_CLIENT_ID_PATTERN, "^bot-\\d+$", 1);
    cr_assert_not(held("bot-17", "", "192.0.2.7"));
}

Test(ban, patterns_match_characters)
{
    ban(BAN_CLIENT_ID_PATTERN, "^[测试]", 0);
    ban(BAN_USERNAME_PATTERN, "^.$", 0);
    cr_assert_not(held("温度1", "", "192.0.2.7"));
    cr_assert(held("试1", "", "192.0.2.7"));
    cr_assert(held("c", "温", "192.0.2.7"));
}

Test(ban, a_stored_pattern_that_needs_bytes_still_applies)
{
    struct buf name = {0};
    struct buf value = {0};
    struct ban b = {.as = BAN_CLIENT_ID_PATTERN, .who = bytes_str("^\\C\\C$")};
    cr_assert_not_null(ban_wrong(&b));
    ban_add_name(&name, b.as, b.who);
    ban_add_value(&value, &b);
    cr_assert(bans_note(bans, buf_bytes(&name), buf_bytes(&value)));
    cr_assert(held("é", "", "192.0.2.7"));
    cr_assert_not(held("e", "", "192.0.2.7"));
    buf_close(&name);
    buf_close(&value);
}

Test(ban, a_network_holds_by_its_bits)
{
    ban(BAN_NETWORK, "192.0.2.64/27", 0);
    ban(BAN_NETWORK, "2001:db8::/33", 0);
    cr_assert(held("c", "", "192.0.2.64"));
    cr_assert(held("c", "", "192.0.2.95"));
    cr_assert_not(held("c", "", "192.0.2.96"));
    cr_assert_not(held("c", "", "192.0.2.63"));
    cr_assert(held("c", "", "2001:db8:7fff::1"));
    cr_assert_not(held("c", "", "2001:db8:8000::1"));
    cr_assert_not(held("c", "", "a socket"));
}

/* (a+)+$ takes 2^n steps. */
Test(ban, who_drives_a_pattern_to_its_limit_is_kept_out, .timeout = 5)
{
    char id[1001];
    memset(id, 'a', sizeof id - 1);
    id[sizeof id - 2] = '!';
    id[sizeof id - 1] = '\0';
    ban(BAN_CLIENT_ID_PATTERN, "^(a+)+$", 0);
    for (int i = 0; i < 1000; i++) {
        cr_assert(held(id, "", "192.0.2.7"));
    }
    cr_assert_not(held("a!", "", "192.0.2.7"));
}

static const char *wrong(enum ban_as as, const char *who)
{
    struct ban b = {.as = as, .who = bytes_str(who)};
    return ban_wrong(&b);
}

Test(ban, what_cannot_be_is_refused)
{
    cr_assert_not_null(wrong(BAN_CLIENT_ID, ""));
    cr_assert_not_null(wrong(BAN_ADDRESS, "192.0.2"));
    cr_assert_not_null(wrong(BAN_NETWORK, "192.0.2.0"));
    cr_assert_not_null(wrong(BAN_NETWORK, "192.0.2.0/33"));
    cr_assert_not_null(wrong(BAN_NETWORK, "::/129"));
    cr_assert_not_null(wrong(BAN_CLIENT_ID_PATTERN, "(a"));
    cr_assert_not_null(wrong(BAN_USERNAME_PATTERN, "((a{999}){999}){999}"));
    cr_assert_null(wrong(BAN_USERNAME_PATTERN, "a"));
}

Test(ban, a_setting_is_read_as_it_was_written)
{
    struct buf name = {0};
    struct buf value = {0};
    struct ban b = {.as = BAN_USERNAME,
                    .who = bytes_str("a/b"),
                    .by = bytes_str("me"),
                    .reason = bytes_str("why"),
                    .at_ms = 5,
                    .until_ms = 6};
    struct ban back;
    ban_add_name(&name, b.as, b.who);
    ban_add_value(&value, &b);
    cr_assert(ban_read(buf_bytes(&name), buf_bytes(&value), &back));
    cr_assert_eq(back.as, BAN_USERNAME);
    cr_assert(bytes_equal(back.who, b.who) && bytes_equal(back.by, b.by) &&
              bytes_equal(back.reason, b.reason));
    cr_assert(back.at_ms == 5 && back.until_ms == 6);
    cr_assert_not(ban_read(bytes_str("bans"), buf_bytes(&value), &back));
    cr_assert_not(ban_read(bytes_str("ban/x/y"), buf_bytes(&value), &back));
    buf_close(&name);
    buf_close(&value);
}
