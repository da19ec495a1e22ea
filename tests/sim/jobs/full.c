#include "tests/sim/jobs/full.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/model/backlog.h"
#include "broker/state/routing/letters.h"
#include "tests/sim/jobs/jobs.h"

#define FULL  "disk/full"
#define OTHER "disk/other"

enum { FILLERS = 40, TIME_OUTS = 20 };

static void publish(struct jobs *j, const char *topic, struct command_publish p)
{
    p.expiry_s = UINT32_MAX;
    p.message = (struct message_parts){
        .topic = bytes_str(topic), .payload = bytes_str("x"), .qos = 1};
    jobs_submit_anywhere(
        j, &(struct command){.type = COMMAND_PUBLISH, .publish = p});
}

static void misaddress(struct jobs *j)
{
    struct command_publish p = {.delayed = true,
                                .client_id = bytes_str("shop"),
                                .address = bytes_str("$queue/" OTHER)};
    /* Not drawn at random, which would shift the runs of seeds.txt. */
    uint64_t turn = j->full.misaddressed % 3;
    if (machine_level(j->reference) >= REFUSED_MESSAGES_LEVEL && turn > 0) {
        p.refusal = (struct command_refusal){
            .reason = turn == 1 ? LETTER_NOT_AUTHORIZED : LETTER_NOT_RETAINED,
            .is_final = turn == 2,
            .peer = bytes_str("::1")};
    }
    publish(j, OTHER, p);
}

static uint64_t waiting_in(const struct jobs *j, const char *group)
{
    return group_waiting(
        groups_named(machine_groups(j->reference), bytes_str(group)));
}

bool full_disk_fill(struct jobs *j)
{
    if (!jobs_ensure_setting(j, "shared_group/g/" FULL, "declared=true") ||
        !jobs_ensure_setting(j, "shared_group/g/" OTHER, "declared=true") ||
        !jobs_ensure_setting(j, "queue_head_max", "16")) {
        return false;
    }
    const struct lane *kept = lanes_find(machine_lanes(j->reference),
                                         bytes_str(LETTERS_MISADDRESSED));
    if ((kept != NULL ? kept->count : 0) != j->full.misaddressed) {
        sim_fail("a misaddressed message is not kept exactly once");
    }
    misaddress(j);
    for (unsigned n = 0; n < 4; n++) {
        publish(j, FULL, (struct command_publish){0});
    }
    return j->full.fillers >= FILLERS;
}

bool full_disk_hold(struct jobs *j)
{
    const struct full_disk *full = &j->full;
    if (!jobs_ensure_setting(j, "queue_head_max", "1000") ||
        !jobs_ensure_setting(j, "queue_disk_max", "100")) {
        return false;
    }
    if (waiting_in(j, "$share/g/" FULL) != full->fillers) {
        sim_fail("a time-out has fired into the full group");
    }
    if (full->held < TIME_OUTS) {
        const struct command_publish later = {
            .delayed = true, .delay = 1 + sim_below(j->sim, 500)};
        publish(j, FULL, later);
        publish(j, OTHER, later);
        misaddress(j);
        return false;
    }
    const struct delayed *delayed = machine_delayed(j->reference);
    return delayed_holds_count(delayed_holds(delayed)) == full->held &&
           waiting_in(j, "$share/g/" OTHER) == full->passing;
}

/* Other parts of the run leave time-outs that are due much later. */
static bool note_pending(void *ctx, const struct delayed_view *v)
{
    bool *pending = ctx;
    *pending = bytes_equal_str(v->message.topic, FULL) ||
               bytes_equal_str(v->message.topic, OTHER);
    return !*pending;
}

bool full_disk_release(struct jobs *j)
{
    bool pending = false;
    delayed_list(machine_delayed(j->reference), 0, note_pending, &pending);
    if (!jobs_ensure_setting(j, "queue_disk_max", "") || pending) {
        return false;
    }
    if (waiting_in(j, "$share/g/" FULL) != j->full.fillers + j->full.held ||
        waiting_in(j, "$share/g/" OTHER) != j->full.passing) {
        sim_fail("a time-out has not fired exactly once");
    }
    return true;
}

bool full_disk_note(struct full_disk *full, const struct command *c,
                    const struct machine_result *result)
{
    const struct command_publish *p = &c->publish;
    if (c->type != COMMAND_PUBLISH) {
        return false;
    }
    uint64_t *count = NULL;
    if (bytes_equal_str(p->message.topic, FULL)) {
        count = p->delayed ? &full->held : &full->fillers;
    } else if (bytes_equal_str(p->message.topic, OTHER)) {
        count = p->address.len > 0 ? &full->misaddressed : &full->passing;
    } else {
        return false;
    }
    *count += !result->ignored && result->reason == REASON_SUCCESS;
    return true;
}
