#include "broker/replica/prefetch_plan.h"

#include "broker/state/ground/command.h"
#include "broker/state/ground/command_step.h"
#include "broker/state/machine/machine.h"
#include "broker/state/model/tenants.h"
#include "broker/state/timeouts/timeout_names.h"

/* ---- pending messages */

static void plan_id(struct prefetch_plan *plan, uint64_t id)
{
    if (delayed_is_on_disk(machine_delayed(plan->machine), id)) {
        buf_add_u64(&plan->delayed, id);
    }
}

/* Returns true if the name is probably pending, on the disk. */
static bool plan_pending(struct prefetch_plan *plan,
                         const struct timeout_name *name)
{
    const struct delayed *delayed = machine_delayed(plan->machine);
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    size_t count = delayed_any_on_disk(delayed)
                       ? tenant_peers(plan->machine, name->owner, peers)
                       : 0;
    uint64_t id = 0;
    for (size_t i = 0; i < count && id == 0; i++) {
        struct bytes user = peers[i].api ? (struct bytes){0} : peers[i].name;
        id = delayed_named_on_disk(delayed, user, name->name);
    }
    if (id != 0) {
        buf_add_u64(&plan->delayed, id);
    }
    return id != 0;
}

/* ---- names in commands */

void prefetch_plan_name(struct prefetch_plan *plan,
                        const struct timeout_name *name)
{
    (void)plan_pending(plan, name);
    timeout_name_rows_to_read(plan->machine, name, &plan->ended);
}

/* A schedule reads its name's end only if it ends the name itself, or may
 * repeat an ended one. */
static bool reads_end(const struct command_publish *p, bool is_pending)
{
    return p->message.payload.len == 0 || p->delay == 0 ||
           (!is_pending && (p->naming.once || p->naming.refuses_settled ||
                            timeout_schedule_fingerprint(p) != 0));
}

static void plan_publish(struct prefetch_plan *plan,
                         const struct command_publish *p, bool with_ends)
{
    if (p->delayed_id.len > 0) {
        const struct timeout_name name = timeout_name_of(p);
        bool is_pending = plan_pending(plan, &name);
        if (with_ends && reads_end(p, is_pending)) {
            timeout_name_rows_to_read(plan->machine, &name, &plan->ended);
        }
    }
    if (p->step.cancel.len > 0) {
        const struct timeout_name name = timeout_name_of_step(p);
        (void)plan_pending(plan, &name);
        if (with_ends) {
            timeout_name_rows_to_read(plan->machine, &name, &plan->ended);
        }
    }
}

bool prefetch_plan_command(struct prefetch_plan *plan, const struct command *c,
                           bool with_ends)
{
    if (c->type == COMMAND_PUBLISH || c->type == COMMAND_STEP) {
        plan_publish(plan, &c->publish, with_ends);
    } else if (c->type == COMMAND_CANCEL) {
        plan_id(plan, c->cancel.id);
    } else if (c->type == COMMAND_MOVE) {
        plan_id(plan, c->move.id);
    }
    return c->type == COMMAND_CANCEL || c->type == COMMAND_FIRE;
}

/* ---- names of the messages that end */

void prefetch_plan_ending(struct prefetch_plan *plan, uint64_t id)
{
    struct delayed_view v;
    if (delayed_get(machine_delayed(plan->machine), id, &v)) {
        timeout_ending_rows_to_read(plan->machine, &v, &plan->ended);
    }
}

static void plan_fire(struct prefetch_plan *plan, const struct command_fire *f,
                      uint32_t stride)
{
    struct reader ids = reader_of(f->released);
    for (uint32_t n = 1; reader_left(&ids) > 0 && !ids.failed; n++) {
        uint64_t id = reader_uvarint(&ids);
        if (n % stride == 0) {
            prefetch_plan_ending(plan, id);
        }
    }
    const struct delayed *delayed = machine_delayed(plan->machine);
    struct pair at = {0};
    for (uint32_t n = 0; n < f->max; n++) {
        at = delayed_upcoming(delayed, at);
        if (at.high > f->until_ms) {
            return;
        }
        /* The messages that are nearly due are in memory. */
        if ((n + 1) % stride == 0 && !delayed_is_on_disk(delayed, at.low)) {
            prefetch_plan_ending(plan, at.low);
        }
    }
}

static void plan_endings_of(struct prefetch_plan *plan, const struct command *c,
                            uint32_t stride)
{
    if (c->type == COMMAND_CANCEL) {
        prefetch_plan_ending(plan, c->cancel.id);
    } else if (c->type == COMMAND_FIRE) {
        plan_fire(plan, &c->fire, stride);
    }
}

void prefetch_plan_endings(struct prefetch_plan *plan, struct bytes entry)
{
    struct reader commands = reader_of(entry);
    struct command c;
    while (command_next(&commands, &c) == 1) {
        plan_endings_of(plan, &c, 1);
    }
}

void prefetch_plan_sample(struct prefetch_plan *plan, struct bytes entry,
                          size_t max)
{
    struct reader commands = reader_of(entry);
    for (size_t n = 1; reader_left(&commands) > 0 && !commands.failed &&
                       prefetch_plan_count(plan) < max;
         n++) {
        struct reader one = commands;
        struct command c;
        bool is_sampled = command_skip(&commands).type == COMMAND_FIRE ||
                          n % PREFETCH_SAMPLE_STRIDE == 0;
        if (is_sampled && command_next(&one, &c) == 1 &&
            prefetch_plan_command(plan, &c, true)) {
            plan_endings_of(plan, &c, PREFETCH_SAMPLE_STRIDE);
        }
    }
}

size_t prefetch_plan_count(const struct prefetch_plan *plan)
{
    return (plan->delayed.len + plan->ended.len) / sizeof(uint64_t);
}

void prefetch_plan_close(struct prefetch_plan *plan)
{
    buf_close(&plan->delayed);
    buf_close(&plan->ended);
}
