#include "tests/sim/jobs/move.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/backlog.h"
#include "tests/sim/jobs/jobs.h"

#define TOPIC "move/job"
#define OLD   "$queue/move/+"
#define NEW   "$queue/move/#"

enum { STRANDED = 200, COPIES = 20, NEW_MAX_MESSAGES = 150 };

static const struct group *find(const struct jobs *j, const char *name)
{
    return groups_named(machine_groups(j->reference), bytes_str(name));
}

/* True once the group has so many jobs. */
static bool fill(struct jobs *j, const char *group, uint64_t count)
{
    const struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .message = {.topic = bytes_str(TOPIC), .qos = 1}}};
    bool filled = group_waiting(find(j, group)) >= count;
    for (unsigned n = 0; n < 4 && !filled; n++) {
        jobs_submit_anywhere(j, &c);
    }
    return filled;
}

bool move_strand_jobs(struct jobs *j)
{
    return jobs_ensure_setting(j, "queue_head_max", "16") &&
           jobs_ensure_setting(j, "shared_group/" OLD, "declared=true") &&
           fill(j, OLD, STRANDED);
}

bool move_collect_copies(struct jobs *j)
{
    return jobs_ensure_setting(j, "shared_group/" NEW,
                               "declared=true max_messages=150") &&
           fill(j, NEW, COPIES);
}

bool move_until_full(struct jobs *j)
{
    bool undeclares = machine_level(j->reference) >= UNDECLARE_LEVEL;
    if (!undeclares && !jobs_ensure_setting(j, "shared_group/" OLD, "")) {
        return false;
    }
    jobs_submit_anywhere(
        j, &(struct command){.type = COMMAND_END_GROUP,
                             .end_group = {.group = bytes_str(OLD),
                                           .successor = bytes_str(NEW),
                                           .undeclares = undeclares}});
    uint64_t waiting = group_waiting(find(j, NEW));
    if (waiting > NEW_MAX_MESSAGES) {
        sim_fail("a move has exceeded max_messages");
    }
    return waiting == NEW_MAX_MESSAGES;
}

bool move_finish(struct jobs *j)
{
    if (!jobs_ensure_setting(j, "shared_group/" NEW, "declared=true") ||
        find(j, OLD) != NULL) {
        return false;
    }
    if (group_waiting(find(j, NEW)) != j->move_accepted ||
        lanes_find(machine_lanes(j->reference), bytes_str(OLD)) != NULL) {
        sim_fail("a job has not moved exactly once");
    }
    return true;
}

bool move_note(struct jobs *j, const struct command *c,
               const struct machine_result *result)
{
    bool is_job = c->type == COMMAND_PUBLISH &&
                  bytes_equal_str(c->publish.message.topic, TOPIC);
    j->move_accepted +=
        is_job && !result->ignored && result->reason == REASON_SUCCESS;
    return is_job;
}
