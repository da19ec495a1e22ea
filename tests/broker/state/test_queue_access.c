/* The consumers of a tenant's queue, across the upgrade that restricts them. */
#include "broker/mqtt/levels.h"
#include "broker/state/model/queue_access.h"
#include "broker/state/model/tenants.h"
#include "tests/broker/state/machine_fixture.h"

#define POLICY SHARE_SETTING "/$queue/jobs"

static struct fixture *f;

static void declare_tenant(const char *setting, const char *user)
{
    struct buf value = {0};
    tenant_encode(&value,
                  &(struct tenant){.member_count = 1,
                                   .members = {{.name = bytes_str(user)}}});
    (void)fixture_apply(
        f, 1,
        &(struct command){.type = COMMAND_SETTING,
                          .setting = {bytes_str(setting), buf_bytes(&value)}});
    buf_close(&value);
}

static void setup(void)
{
    f = fixture_open();
    f->at.level = TENANT_QUEUES_LEVEL - 1;
    declare_tenant(TENANT_SETTING "shop", "shop");
    (void)fixture_setting(f, POLICY, "declared=true tenant=shop");
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(queue_access, .init = setup, .fini = teardown);

/* Joins the queue and disconnects. With an expiry, the member stays. */
static void visit(const char *user, uint32_t expiry_s)
{
    uint64_t conn = f->at.index;
    struct command c = open_command(&(struct open_options){
        .conn = conn, .client = user, .expiry_s = expiry_s});
    c.open.username = bytes_str(user);
    (void)fixture_apply(f, 1, &c);
    uint64_t session = session_of(f, user).id;
    (void)SUBSCRIBE(f, .node = 1, .conn = conn, .session = session,
                    .filter = "$queue/jobs", .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = conn, .session = session);
}

static void upgrade(void)
{
    f->at.level = TENANT_QUEUES_LEVEL;
    (void)fixture_setting(f, "any", "entry");
}

static bool admits(const char *user)
{
    struct topic_filter t;
    cr_assert_eq(topic_filter_parse(&t, bytes_str("$queue/jobs")), 0);
    return queue_access_admits(f->m[0], &t, bytes_str(user), f->at.stamp_ms);
}

Test(queue_access, a_queue_of_one_tenant_closes_at_the_upgrade)
{
    visit("shop", 0);
    upgrade();
    cr_assert(admits("shop"));
    cr_assert_not(admits("other"));
    cr_assert_not(admits(""));
}

/* A cluster that starts at the current level has no upgrade. */
static bool has_upgrade(void)
{
    return machine_level(f->m[0]) < TENANT_QUEUES_LEVEL;
}

Test(queue_access, a_consumer_that_returns_in_time_stays_admitted)
{
    bool upgrades = has_upgrade();
    visit("shop", 0);
    visit("member", 86400);
    visit("returns", 0);
    cr_assert_eq(admits("late"), upgrades);
    upgrade();
    f->at.stamp_ms += QUEUE_GUESTS_GRACE_MS - 1000;
    cr_assert_eq(admits("returns"), upgrades);
    visit("returns", 0);
    f->at.stamp_ms += 1000;
    fixture_reload(f, 0);
    cr_assert_eq(admits("member"), upgrades);
    cr_assert_eq(admits("returns"), upgrades);
    cr_assert_not(admits("late"));
}

Test(queue_access, a_guest_ends_with_its_login_or_the_tenant)
{
    bool upgrades = has_upgrade();
    visit("a", 86400);
    visit("b", 86400);
    upgrade();
    f->at.stamp_ms += QUEUE_GUESTS_GRACE_MS;
    (void)fixture_apply(
        f, 1,
        &(struct command){.type = COMMAND_REVOKE,
                          .revoke = {.owner = bytes_str("a"), .purges = true}});
    cr_assert_not(admits("a"));
    cr_assert_eq(admits("b"), upgrades);
    declare_tenant(TENANT_SETTING "bank", "bank");
    (void)fixture_setting(f, POLICY, "declared=true tenant=bank");
    cr_assert_not(admits("b"));
}
