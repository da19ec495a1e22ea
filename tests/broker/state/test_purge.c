/* A purge deletes only what its tenant holds when the command is applied. */
#include "broker/mqtt/share_defaults.h"
#include "broker/state/model/tenants.h"
#include "tests/broker/state/side_world.h"

#define QUEUE "$queue/t/#"

static void open_at_level_4(void)
{
    side_world_open();
    f->at.level = 4;
    (void)fixture_setting(f, SHARE_DEFAULTS_SETTING, "true");
}

TestSuite(purge, .init = open_at_level_4, .fini = world_close);

static struct holder_id user(const char *name)
{
    return holder_login(false, bytes_str(name));
}

static struct holder_id tenant(const char *name)
{
    return (struct holder_id){HOLDER_TENANT, bytes_str(name)};
}

/* Its only member is the user of the same name. */
static void declare_tenant(const char *name, uint64_t max_disk)
{
    char *setting = mem_printf(TENANT_SETTING "%s", name);
    struct buf value = {0};
    tenant_encode(&value,
                  &(struct tenant){.member_count = 1,
                                   .members[0].name = bytes_str(name),
                                   .limits[TENANT_MAX_DISK] = max_disk});
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bytes_str(setting), buf_bytes(&value)}};
    cr_assert_not(fixture_apply(f, 1, &c).ignored);
    buf_close(&value);
    mem_free(setting);
}

static struct machine_result
purge(struct holder_id holder, enum command_purge_kind kind, const char *name)
{
    const struct command c = {.type = COMMAND_PURGE,
                              .purge = {kind, holder, bytes_str(name)}};
    fixture_check(f);
    return fixture_apply(f, 1, &c);
}

/* The client connects, subscribes and disconnects. */
static void visit_as(const char *client, const char *username,
                     uint32_t expiry_s, const char *filter)
{
    struct command c = open_command(&(struct open_options){
        .conn = ++last_conn, .client = client, .expiry_s = expiry_s});
    c.open.username = bytes_str(username);
    (void)fixture_apply(f, 1, &c);
    (void)SUBSCRIBE(f, .node = 1, .conn = last_conn, .session = f->session,
                    .filter = filter, .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = last_conn, .session = f->session);
    (void)fixture_work(f);
}

static void visit(const char *username, uint32_t expiry_s, const char *filter)
{
    visit_as("c", username, expiry_s, filter);
}

static void retain_sized(const char *username, size_t bytes)
{
    static const uint8_t payload[60000];
    cr_assert_leq(bytes, sizeof payload);
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = NEVER,
                    .retainer = user(username),
                    .message = {.topic = bytes_str("r"),
                                .payload = bytes_of(payload, bytes),
                                .retain = true}}};
    cr_assert_lt(fixture_apply(f, 1, &c).reason, REASON_UNSPECIFIED);
}

/* Assigns GROUP to the tenant, and lets these jobs of 1 kB age. Returns how
 * many were accepted. */
static unsigned make_letters(const char *name, unsigned from, unsigned to)
{
    char *policy = mem_printf(
        "declared=true max_age_s=1 on_max_age=dead_letter tenant=%s", name);
    set_policy(policy);
    mem_free(policy);
    unsigned job = from;
    for (; job <= to && publish_sized(job, "t/a", 1000, 0).reason == 0; job++) {
        pass_seconds(2);
    }
    return job - from;
}

Test(purge, spares_a_list_that_has_got_a_letter_of_another_tenant)
{
    (void)make_letters("b", 0, 1);
    cr_assert_eq(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).id, 2);
    cr_assert_eq(read_letters(GROUP), 0);
    (void)make_letters("b", 2, 3);
    (void)make_letters("a", 4, 4);
    cr_assert(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).ignored);
    cr_assert(purge(tenant("a"), COMMAND_PURGE_LETTERS, GROUP).ignored);
    cr_assert_eq(read_letters(GROUP), 3);
}

Test(purge, spares_a_retained_message_that_another_tenant_has_replaced)
{
    retain_sized("b", 1);
    retain_sized("a", 1);
    cr_assert(purge(user("b"), COMMAND_PURGE_RETAINED, "r").ignored);
    cr_assert_eq(retained_count(f->m[0]->retained), 1);
    declare_tenant("a", 0);
    cr_assert_not(purge(tenant("a"), COMMAND_PURGE_RETAINED, "r").ignored);
    cr_assert_eq(retained_count(f->m[0]->retained), 0);
}

Test(purge, spares_a_session_that_another_tenant_has_taken_over)
{
    visit("b", NEVER, "t/#");
    visit("a", NEVER, "t/#");
    cr_assert(purge(user("b"), COMMAND_PURGE_SESSION, "c").ignored);
    pass_seconds(1);
    cr_assert_neq(session_of(f, "c").id, 0);
    cr_assert_not(purge(user("a"), COMMAND_PURGE_SESSION, "c").ignored);
    pass_seconds(1);
    cr_assert_eq(session_of(f, "c").id, 0);
}

Test(purge, spares_a_group_that_another_tenant_has_created_again)
{
    visit("b", 0, QUEUE);
    cr_assert_not(purge(user("b"), COMMAND_PURGE_GROUP, QUEUE).ignored);
    visit("a", 0, QUEUE);
    publish_jobs(0, 2, 1);
    cr_assert(purge(user("b"), COMMAND_PURGE_GROUP, QUEUE).ignored);
    cr_assert_eq(group_waiting(groups_named(f->m[0]->groups, bytes_str(QUEUE))),
                 3);
    cr_assert_not(purge(user("a"), COMMAND_PURGE_GROUP, QUEUE).ignored);
    cr_assert_null(groups_named(f->m[0]->groups, bytes_str(QUEUE)));
}

Test(purge, spares_a_group_that_another_tenant_has_consumed)
{
    visit("b", 0, QUEUE);
    visit("a", 0, QUEUE);
    visit("b", 0, QUEUE);
    publish_jobs(0, 2, 1);
    cr_assert(purge(user("b"), COMMAND_PURGE_GROUP, QUEUE).ignored);
    cr_assert(purge(user("a"), COMMAND_PURGE_GROUP, QUEUE).ignored);
}

Test(purge, spares_the_letters_of_such_a_group_until_it_names_a_tenant)
{
    declare_tenant("b", 0);
    set_policy("linger_s=600 max_age_s=1 on_max_age=dead_letter");
    visit("b", 0, GROUP);
    visit("a", 0, GROUP);
    publish_jobs(0, 2, 1);
    pass_seconds(2);
    cr_assert(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).ignored);
    set_policy("linger_s=600 tenant=b");
    cr_assert_eq(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).id, 3);
}

Test(purge_after_upgrade, spares_the_letters_of_an_earlier_member,
     .init = side_world_open, .fini = world_close, RISES_FROM_OLD_LEVEL)
{
    visit_as("earlier", "a", NEVER, GROUP);
    f->at.level = 4;
    set_policy("max_age_s=1 on_max_age=dead_letter");
    visit("b", 0, GROUP);
    publish_jobs(0, 2, 1);
    pass_seconds(2);
    cr_assert(purge(user("b"), COMMAND_PURGE_LETTERS, GROUP).ignored);
    cr_assert_eq(read_letters(GROUP), 3);
}

Test(purge, spares_a_declared_group)
{
    set_policy("declared=true tenant=b");
    publish_jobs(0, 2, 1);
    cr_assert(purge(tenant("b"), COMMAND_PURGE_GROUP, GROUP).ignored);
    cr_assert_eq(group_waiting(the_group()), 3);
}

/* ---- lists with letters of several tenants */

static uint64_t disk_use(const char *name)
{
    return quota_measure(f->m[0]->quotas, tenant(name), QUOTA_DISK, NULL).use;
}

static void share_small_disk(uint64_t max_disk_of_b)
{
    set_limit("tenant_share", "80");
    set_limit("queue_disk_max", "1000000");
    declare_tenant("a", 0);
    declare_tenant("b", max_disk_of_b);
}

Test(purge, max_disk_stops_jobs_that_die_in_memory_until_a_purge)
{
    share_small_disk(50000);
    cr_assert_lt(make_letters("b", 0, 99), 50);
    cr_assert_not(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).ignored);
    cr_assert_eq(make_letters("b", 0, 9), 10);
}

Test(purge, one_letter_closes_no_queue_of_a_tenant_with_many_sessions)
{
    share_small_disk(0);
    for (char client[] = "a"; client[0] <= 'z'; client[0]++) {
        visit_as(client, "b", NEVER, "other");
    }
    cr_assert_eq(make_letters("b", 0, 0), 1);
    retain_sized("b", 60000);
    declare_tenant("b", 50000);
    cr_assert_gt(disk_use("b"), 50000);
    cr_assert_eq(make_letters("b", 1, 1), 1);
}

Test(purge, max_disk_stops_a_flood_of_a_mixed_list)
{
    share_small_disk(50000);
    cr_assert_eq(make_letters("a", 0, 99), 100);
    unsigned accepted = make_letters("b", 100, 999);
    (void)read_letters(GROUP);
    cr_assert_eq(jobs[0].letters, 1, "the letters of a are lost");
    cr_assert(accepted > 20 && accepted < 50, "%u", accepted);
    fixture_check(f);
}

Test(purge, a_flood_elsewhere_does_not_trim_a_mixed_list)
{
    share_small_disk(0);
    set_limit("queue_head_max", "1");
    cr_assert_eq(make_letters("a", 0, 119), 120);
    cr_assert_eq(make_letters("b", 120, 120), 1);
    set_policy("declared=true tenant=b");
    for (unsigned n = 0; publish_sized(121, "t/a", 1000, 0).reason == 0; n++) {
        cr_assert_lt(n, 2000);
        pass_seconds(1);
    }
    cr_assert_eq(read_letters(GROUP), 121);
}

Test(purge, a_list_is_mixed_only_until_the_earlier_letters_have_left)
{
    (void)make_letters("a", 0, 0);
    (void)make_letters("c", 1, 1);
    (void)make_letters("b", 2, 3);
    uint64_t use = disk_use("b");
    cr_assert_gt(use, 2000);
    cr_assert_eq(read_letters(GROUP), 4);
    for (unsigned job = 2; job-- > 0;) {
        cr_assert(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).ignored);
        (void)request_letters(GROUP, false, jobs[job].letter_id);
        settle();
        cr_assert_eq(disk_use("b"), use);
    }
    cr_assert_eq(purge(tenant("b"), COMMAND_PURGE_LETTERS, GROUP).id, 2);
    cr_assert_eq(disk_use("b"), 0);
}
