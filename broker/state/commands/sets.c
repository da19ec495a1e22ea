#include "broker/state/commands/sets.h"

#include "base/counter.h"
#include "base/hash.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/property.h"
#include "broker/state/commands/clock.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/commands/step.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/row_list.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/timeouts/set_ends.h"

/* ---- steps */

static bool refuse(struct machine_result *result, enum step_refusal refusal)
{
    step_refuse(result, refusal);
    return false;
}

static bool answer_duplicate(struct machine *m, struct machine_result *result)
{
    machine_counted(m, COUNTER_DEDUP_DUPLICATES);
    result->duplicate = true;
    return false;
}

static bool begin_open(struct machine *m, const struct command_publish *p,
                       struct machine_result *result)
{
    if (p->delayed_id.len == 0 || p->message.payload.len == 0 ||
        p->every_s != 0 || p->cron.len > 0) {
        return refuse(result, STEP_BAD_SET);
    }
    struct delayed_view v;
    if (!machine_find_delayed(m, p, &v)) {
        return true;
    }
    const struct job_set *set = job_sets_get(&m->sets, v.id);
    if (set == NULL || set->size != p->step.set.number) {
        return refuse(result, STEP_SET_NAME_IN_USE);
    }
    result->id = v.id;
    result->timeout_state =
        set->is_cancelled ? TIMEOUT_CANCELLED : TIMEOUT_SCHEDULED;
    return answer_duplicate(m, result);
}

/* A key stands for the payload, which may have a timestamp, for example. */
static uint64_t fingerprint_of(const struct message_parts *job)
{
    const struct bytes key = step_key_of(job->properties);
    const struct bytes content = key.len > 0 ? key : job->payload;
    return hash_stable(hash_stable(0, job->topic.p, job->topic.len), content.p,
                       content.len);
}

static bool begin_add(struct machine *m, struct job_set *set,
                      const struct command_publish *p,
                      struct machine_result *result)
{
    uint32_t index = p->step.set.number;
    if (index < set->added) {
        return job_sets_note_repeat(&m->sets, set, index,
                                    fingerprint_of(&p->message))
                   ? answer_duplicate(m, result)
                   : refuse(result, STEP_SET_OTHER_JOBS);
    }
    if (set->is_cancelled) {
        result->timeout_state = TIMEOUT_CANCELLED;
        return refuse(result, STEP_SET_NOT_OPEN);
    }
    if (set->repeat_differs) {
        return refuse(result, STEP_SET_OTHER_JOBS);
    }
    return (index == set->added && index < set->size) ||
           refuse(result, STEP_SET_INDEX);
}

static bool answer_counts(struct machine *m, struct job_set_counts counts,
                          struct machine_result *result)
{
    buf_add(&m->reasons, &counts, sizeof counts);
    result->reason_count = sizeof counts;
    return false;
}

bool sets_begin_step(struct machine *m, const struct command_publish *p,
                     uint64_t *id, struct machine_result *result)
{
    const struct job_set_request *request = &p->step.set;
    if (machine_level(m) < JOB_SETS_LEVEL) {
        return refuse(result, STEP_SET_LEVEL);
    }
    if (p->delayed != (request->action == JOB_SET_OPEN) || p->address.len > 0) {
        return refuse(result, STEP_BAD_SET);
    }
    if (request->action == JOB_SET_OPEN) {
        return begin_open(m, p, result);
    }
    struct timeout_name name = timeout_name_of_step(p);
    name.name = request->name;
    struct delayed_view v;
    if (!timeout_name_find(m, &name, &v)) {
        struct job_set_counts counts;
        if (request->action == JOB_SET_READ &&
            set_ends_get(m, &name, m->at.stamp_ms, &counts)) {
            return answer_counts(m, counts, result);
        }
        result->timeout_state = (uint8_t)timeout_name_missed(m, &name, true);
        return refuse(result, STEP_SET_NOT_OPEN);
    }
    struct job_set *set = job_sets_get(&m->sets, v.id);
    if (set == NULL) {
        return refuse(result, STEP_SET_NAME_IN_USE);
    }
    if (request->action == JOB_SET_READ) {
        return answer_counts(m, job_set_counts(set), result);
    }
    *id = v.id;
    return begin_add(m, set, p, result);
}

void sets_end_step(struct machine *m, const struct command_publish *p,
                   uint64_t id, const struct machine_result *result)
{
    if (p->step.set.action == JOB_SET_ADD) {
        job_sets_note_added(&m->sets, id, fingerprint_of(&p->message));
    } else if (!result->duplicate) {
        job_sets_add(&m->sets, result->id, p->step.set.number);
    }
}

/* ---- the end */

bool sets_cancel(struct machine *m, const struct delayed_view *v,
                 struct history_record record)
{
    struct job_set *set = job_sets_get(&m->sets, v->id);
    if (set != NULL && !set->is_due && !set->is_cancelled) {
        job_sets_cancel(&m->sets, set);
        record.outcome = HISTORY_CANCELLED;
        history_note_timer(m, v, record);
    }
    return set != NULL;
}

static struct group_entry *first_waiting(const struct job_set *set)
{
    return ordered_at(&set->waiting, ordered_first());
}

void sets_sweep(struct machine *m, size_t max)
{
    while (max > 0 && m->sets.sweeps.count > 0) {
        const struct job_set *set =
            ordered_at(&m->sets.sweeps, ordered_first());
        struct group_entry *e = first_waiting(set);
        struct group *g = e->group;
        for (; max > 0 && e != NULL && e->group == g; max--) {
            groups_discard(m->groups, e, GROUP_DROP_CANCELLED);
            e = first_waiting(set);
        }
        groups_settle(m->groups, g);
    }
}

/* A time-out that is already due may be held, and must keep its turn. */
static void make_due(struct machine *m, struct job_set *set)
{
    struct delayed_view v;
    rows_touch(m->rows, &set->row);
    set->is_due = true;
    if (!delayed_get(m->delayed, set->row.key, &v)) { /* a salvage lost it */
        sets_end(m, set->row.key);
    } else if (v.due_ms > m->at.stamp_ms) {
        v.on_calendar = false;
        v.due_ms = m->at.stamp_ms;
        delayed_move(m->delayed, v.id,
                     calendar_shift(v.due_ms, clock_pending_step(m, &v)));
        delayed_set_on_calendar(m->delayed, v.id, false);
    }
}

void sets_review(struct machine *m)
{
    struct row *row = NULL;
    while ((row = row_list_pop(&m->sets.reviews)) != NULL) {
        struct job_set *set = container_of(row, struct job_set, row);
        if (set->has_fired) {
            if (job_set_live(set) == 0) {
                job_sets_remove(&m->sets, set);
            }
        } else if (!set->is_due && job_set_is_over(set)) {
            make_due(m, set);
        }
    }
}

/* For a time-out that is ending. False if it has no set. */
static bool final_counts(const struct machine *m, uint64_t id,
                         struct job_set_counts *out)
{
    bool is_set = machine_set_counts(m, id, out);
    if (is_set && out->state == JOB_SET_RUNNING) {
        out->state = JOB_SET_DEADLINE;
    }
    return is_set;
}

bool sets_describe(const struct machine *m, const struct delayed_view *v,
                   struct buf *properties)
{
    struct job_set_counts counts;
    if (!final_counts(m, v->id, &counts)) {
        return false;
    }
    buf_add(properties, v->message.properties.p, v->message.properties.len);
    property_put_pair(properties, bytes_str("set-name"),
                      delayed_short_name(v->name));
    job_set_put_counts(properties, &counts);
    return true;
}

void sets_summarize(const struct machine *m, uint64_t id, struct buf *text)
{
    struct job_set_counts c;
    if (final_counts(m, id, &c)) {
        buf_printf(text,
                   "job set %s: %u of %u added, %u done, %u failed, "
                   "%u cancelled, %u unfinished",
                   job_set_state_name(c.state), c.added, c.size, c.done,
                   c.failed, c.cancelled, c.unfinished);
    }
}

void sets_finish_ending(struct machine *m, const struct timeout_ending *ending,
                        enum timeout_state state,
                        const struct command_publish *by)
{
    struct job_set_counts counts;
    if (ending->message == NULL ||
        !final_counts(m, ending->message->id, &counts)) {
        timeout_ending_finish(m, ending, state, by);
        return;
    }
    if (state == TIMEOUT_CANCELLED || counts.state == JOB_SET_CANCELLED) {
        state = TIMEOUT_CANCELLED;
        counts.state = JOB_SET_CANCELLED;
    }
    timeout_ending_finish(m, ending, state, by);
    set_ends_put(m, &ending->name, &counts);
    sets_end(m, ending->message->id);
}

void sets_end(struct machine *m, uint64_t id)
{
    struct job_set *set = job_sets_get(&m->sets, id);
    if (set != NULL && set->is_cancelled && job_set_live(set) > 0) {
        rows_touch(m->rows, &set->row);
        set->has_fired = true;
    } else if (set != NULL) {
        job_sets_remove(&m->sets, set);
    }
}

bool machine_set_counts(const struct machine *m, uint64_t id,
                        struct job_set_counts *out)
{
    const struct job_set *set = job_sets_get(&m->sets, id);
    if (set != NULL) {
        *out = job_set_counts(set);
    }
    return set != NULL;
}
