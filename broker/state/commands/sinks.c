#include "broker/state/commands/sinks.h"

#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/stream_readers.h"

/* ---- COMMAND_SETTING */

static void count_sink(void *count, struct bytes name,
                       const struct sink_record *record)
{
    ++*(size_t *)count;
}

bool sink_setting_allowed(const struct machine *m,
                          const struct command_setting *c)
{
    struct bytes name;
    struct sink_record next;
    struct sink_record stored;
    if (!sink_name_of_setting(c->name, &name) || c->value.len == 0) {
        return true;
    }
    if (machine_level(m) < SINK_LEVEL || !sink_name_valid(name) ||
        !sink_record_decode(&next, c->value)) {
        return false;
    }
    if (sink_find(m, name, &stored)) {
        return bytes_equal(stored.filter, next.filter);
    }
    size_t count = 0;
    sink_each(m, count_sink, &count);
    return count < SINKS_MAX && presence_admits_filter(m, next.filter);
}

static void declare_group(struct machine *m, struct bytes group,
                          struct bytes filter)
{
    struct group *g =
        groups_declare(m->groups, machine_new_id(m), group, filter);
    filter_group_add(filter_make(m, filter), g);
    stream_reader_adopt(m, g);
    groups_review_policy(m->groups, g);
}

/* The setting, and with it the filter, is gone already. */
static void end_group(struct machine *m, struct bytes group)
{
    size_t cursor = 0;
    struct group *g = groups_next(m->groups, &cursor);
    while (g != NULL && !(g->policy.sink && bytes_equal(g->name, group))) {
        g = groups_next(m->groups, &cursor);
    }
    if (g != NULL) {
        /* Its backlog becomes dead letters now, not as the back-offs end. */
        if (machine_level(m) >= SINK_DELETION_LEVEL) {
            (void)side_lanes_release(g);
            (void)groups_retry_all(m->groups, g, MACHINE_SLICE_MAX);
        }
        groups_undeclare(m->groups, g);
    }
}

void sink_setting_changed(struct machine *m, const struct command_setting *c)
{
    struct bytes name;
    struct sink_record record;
    struct buf group = {0};
    if (!sink_name_of_setting(c->name, &name)) {
        return;
    }
    m->sink_generation++;
    buf_add_str(&group, SINK_GROUP_PREFIX);
    buf_add(&group, name.p, name.len);
    if (sink_record_decode(&record, c->value)) {
        declare_group(m, buf_bytes(&group), record.filter);
    } else {
        end_group(m, buf_bytes(&group));
    }
    presence_sinks_review(m);
    buf_close(&group);
}

/* ---- COMMAND_SINK */

enum ending { DELIVERED, REJECTED, FILTERED };

static void note_ending(struct machine *m, const struct group_entry *e,
                        enum ending ending)
{
    struct history_record record = {.outcome = HISTORY_ACKNOWLEDGED};
    if (ending == FILTERED) {
        record.outcome = HISTORY_DROPPED;
        record.reason = bytes_str("filtered");
    }
    history_note_job(m, e, 0, record);
}

/* Returns how many of the listed entries were still waiting. */
static size_t finish_entries(struct machine *m, struct bytes list,
                             enum ending ending, struct bytes error)
{
    struct reader r = reader_of(list);
    size_t finished = 0;
    for (size_t n = 0; n < COMMAND_SINK_ENTRIES_MAX && reader_left(&r) > 0;
         n++) {
        struct group_entry *e = groups_entry(m->groups, reader_uvarint(&r));
        if (e == NULL || e->state != GROUP_ENTRY_WAITING) {
            continue;
        }
        if (ending != REJECTED) {
            note_ending(m, e, ending);
        }
        if (ending == FILTERED) {
            groups_skip(m->groups, e);
        } else {
            groups_consume(m->groups, e, ending == REJECTED ? &error : NULL);
        }
        finished++;
    }
    return finished;
}

void machine_do_sink(struct machine *m, const struct command_sink *c,
                     struct machine_result *result)
{
    result->id = finish_entries(m, c->delivered, DELIVERED, c->error);
    result->id += finish_entries(m, c->rejected, REJECTED, c->error);
    result->id += finish_entries(m, c->filtered, FILTERED, c->error);
    result->ignored = result->id == 0;
}
