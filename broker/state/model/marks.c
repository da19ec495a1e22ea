#include "broker/state/model/marks.h"

#include "broker/state/model/history.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/machine_internal.h"

void marks_on_move(void *ctx, struct group_entry *e, enum group_place from,
                   enum group_place to)
{
    struct machine *m = ctx;
    job_sets_note_entry(&m->sets, e, from, to);
    latest_only_note_entry(m, e, to);
}

bool marks_is_obsolete(void *ctx, const struct group_entry *e,
                       enum group_drop *why)
{
    const struct machine *m = ctx;
    const struct job_set *set = job_sets_get(&m->sets, e->marks.set);
    if (set != NULL && set->is_cancelled) {
        *why = GROUP_DROP_CANCELLED;
        return true;
    }
    if (latest_only_is_replaced(m, e->marks.latest)) {
        *why = GROUP_DROP_REPLACED;
        return true;
    }
    return false;
}

void marks_on_record(void *ctx, const struct lane *lane, uint32_t position,
                     struct job_marks marks, bool is_added)
{
    struct machine *m = ctx;
    job_sets_note_record(&m->sets, marks.set, is_added);
    latest_only_note_record(m, marks.latest, lane, position, is_added);
}

void marks_forget_records(struct machine *m)
{
    job_sets_forget_records(&m->sets);
    latest_forget_records(&m->latest);
}

void marks_drop_job(struct machine *m, struct group *g, const struct body *body,
                    struct job_marks marks, enum group_drop why)
{
    g->counts.dropped[why]++;
    if (why >= GROUP_LOSSES) {
        job_sets_note_cancelled(&m->sets, marks.set);
    }
    history_note_drop(m, g, body, why);
    job_ends_note_failure(m, g, body->message, group_drop_name(why),
                          (struct bytes){0});
}
