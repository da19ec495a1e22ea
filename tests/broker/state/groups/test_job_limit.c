/* The level from which a member can ask for its group's max_deliveries. */
#include "broker/mqtt/levels.h"
#include "tests/broker/state/job_world.h"

TestSuite(job_limit, .init = world_open, .fini = world_close);

static bool is_stored_at(uint32_t level)
{
    f->at.level = level;
    set_policy("");
    struct member *m = open_member(0, false);
    const struct command_filter filter = {
        .full = bytes_str(GROUP),
        .qos = 1,
        .jobs = {.properties = true, .max_deliveries = true}};
    struct buf list = {0};
    command_filter_put(&list, &filter);
    (void)fixture_apply(
        f, m->node,
        &(struct command){.type = COMMAND_SUBSCRIBE,
                          .subscribe = {.session = m->session,
                                        .conn = m->conn,
                                        .filters = buf_bytes(&list),
                                        .count = 1}});
    buf_close(&list);
    collect();
    reload();
    const struct group_member *stored = container_of(
        the_group()->members.next, const struct group_member, link);
    cr_assert(stored->jobs.properties);
    return stored->jobs.max_deliveries;
}

Test(job_limit, the_request_is_stored_from_its_level)
{
    cr_assert(is_stored_at(JOB_LIMIT_LEVEL));
}
