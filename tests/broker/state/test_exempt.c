/* The level from which a subscription is stored as exempt from authorization.
 */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/job_world.h"

TestSuite(exempt, .init = world_open, .fini = world_close);

static bool count_exempt(void *count, const struct machine_subscription *s)
{
    *(unsigned *)count += s->exempt ? 1 : 0;
    return true;
}

static unsigned stored_at(uint32_t level)
{
    static const char *const filters[] = {"plain", GROUP};
    f->at.level = level;
    set_policy("");
    const struct member *m = open_member(0, true);
    struct buf list = {0};
    for (size_t i = 0; i < 2; i++) {
        const struct command_filter filter = {
            .full = bytes_str(filters[i]), .qos = 1, .exempt = true};
        command_filter_put(&list, &filter);
    }
    (void)fixture_apply(
        f, m->node,
        &(struct command){.type = COMMAND_SUBSCRIBE,
                          .subscribe = {.session = m->session,
                                        .conn = m->conn,
                                        .filters = buf_bytes(&list),
                                        .count = 2}});
    buf_close(&list);
    collect();
    reload();
    unsigned count = 0;
    machine_subscriptions_list(f->m[0], m->session, count_exempt, &count);
    return count;
}

Test(exempt, the_flag_is_ignored_below_its_level)
{
    ONLY_BELOW(EXEMPT_SUBSCRIPTIONS_LEVEL);
    cr_assert_eq(stored_at(EXEMPT_SUBSCRIPTIONS_LEVEL - 1), 0);
}

Test(exempt, the_flag_is_stored_from_its_level)
{
    cr_assert_eq(stored_at(EXEMPT_SUBSCRIPTIONS_LEVEL), 2);
}
