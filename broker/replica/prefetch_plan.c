#include "broker/replica/prefetch_plan.h"

#include "broker/state/ground/command.h"
#include "broker/state/machine/machine.h"
#include "broker/state/model/tenants.h"
#include "broker/state/timeouts/timeout_names.h"

/* After so many names without an end on the disk, one in so many is tried. */
#define SAMPLE_NAMES 16U

/* Counts the name as a miss, until found_rows() says otherwise. */
static bool tries_name(struct prefetch_plan *plan)
{
    size_t misses = plan->misses++;
    bool tries = plan->is_thorough || misses < SAMPLE_NAMES ||
                 misses % SAMPLE_NAMES == 0;
    plan->has_skipped |= !tries;
    return tries && ended_any_on_disk(timeout_ends(plan->machine));
}

static void found_rows(struct prefetch_plan *plan, size_t length_before)
{
    if (plan->ended.len > length_before) {
        plan->misses = 0;
    }
}

static void plan_id(struct prefetch_plan *plan, uint64_t id)
{
    if (delayed_is_on_disk(machine_delayed(plan->machine), id)) {
        buf_add_u64(&plan->delayed, id);
    }
}

static void plan_pending(struct prefetch_plan *plan,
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
}

void prefetch_plan_name(struct prefetch_plan *plan,
                        const struct timeout_name *name)
{
    plan_pending(plan, name);
    if (tries_name(plan)) {
        size_t length = plan->ended.len;
        timeout_name_rows_to_read(plan->machine, name, &plan->ended);
        found_rows(plan, length);
    }
}

bool prefetch_plan_command(struct prefetch_plan *plan, const struct command *c)
{
    if (c->type == COMMAND_PUBLISH || c->type == COMMAND_STEP) {
        if (c->publish.delayed_id.len > 0) {
            const struct timeout_name name = timeout_name_of(&c->publish);
            prefetch_plan_name(plan, &name);
        }
        if (c->publish.step.cancel.len > 0) {
            const struct timeout_name name = timeout_name_of_step(&c->publish);
            prefetch_plan_name(plan, &name);
        }
    } else if (c->type == COMMAND_CANCEL) {
        plan_id(plan, c->cancel.id);
    } else if (c->type == COMMAND_MOVE) {
        plan_id(plan, c->move.id);
    }
    return c->type == COMMAND_CANCEL || c->type == COMMAND_FIRE;
}

static void plan_ending(struct prefetch_plan *plan, uint64_t id)
{
    struct delayed_view v;
    if (tries_name(plan) &&
        delayed_get(machine_delayed(plan->machine), id, &v)) {
        size_t length = plan->ended.len;
        timeout_ending_rows_to_read(plan->machine, &v, &plan->ended);
        found_rows(plan, length);
    }
}

static void plan_fire(struct prefetch_plan *plan, const struct command_fire *f)
{
    for (struct reader ids = reader_of(f->released);
         reader_left(&ids) > 0 && !ids.failed;) {
        plan_ending(plan, reader_uvarint(&ids));
    }
    const struct delayed *delayed = machine_delayed(plan->machine);
    struct pair at = {0};
    for (uint32_t n = 0; n < f->max; n++) {
        at = delayed_upcoming(delayed, at);
        /* The messages that are nearly due are in memory. */
        if (at.high > f->until_ms || delayed_is_on_disk(delayed, at.low)) {
            return;
        }
        plan_ending(plan, at.low);
    }
}

void prefetch_plan_endings(struct prefetch_plan *plan, const struct command *c)
{
    if (c->type == COMMAND_CANCEL) {
        plan_ending(plan, c->cancel.id);
    } else if (c->type == COMMAND_FIRE) {
        plan_fire(plan, &c->fire);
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
