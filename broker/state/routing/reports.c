#include "broker/state/routing/reports.h"

#include "broker/state/ground/groups/jobs.h"

#include <assert.h>

static uint32_t capped(uint32_t jobs)
{
    return jobs < REPORT_ALLOWANCE_MAX ? jobs : REPORT_ALLOWANCE_MAX;
}

static void pace_session(struct machine *m, struct session *s,
                         const struct command_report *report)
{
    if (s->durable == NULL || report->serial <= s->durable->queue.pace_serial) {
        return;
    }
    session_touch(m, s);
    s->durable->queue.pace_serial = report->serial;
    s->durable->queue.allowance = capped(report->allowance);
    queue_hand_over(m, s);
}

static void pace_member(struct machine *m, struct group_member *gm,
                        const struct command_report *report)
{
    const struct group_pace pace = {.serial = report->serial,
                                    .window = capped(report->window),
                                    .limit = capped(report->limit),
                                    .allowance = capped(report->allowance),
                                    .stalled = report->stalled};
    groups_pace(m->groups, gm, &pace);
}

static void return_unsent(struct machine *m, struct session *s,
                          struct group_member *gm,
                          const struct command_report *report)
{
    if (!groups_end_epoch(m->groups, gm, report->epoch)) {
        return;
    }
    uint64_t sent = groups_return_unsent(m->groups, gm, report->number);
    if (s->durable != NULL) {
        queue_forget_unsent(m, s, gm->row.key, sent);
        queue_hand_over(m, s);
    }
}

static void time_out(struct machine *m, const struct group_member *gm,
                     const struct command_report *report)
{
    struct group_entry *e = groups_entry(m->groups, report->job);
    if (e != NULL && e->member == gm && e->number == report->number &&
        e->number != 0) {
        groups_time_out(m->groups, e, report->excused);
    }
}

static void rights_changed(struct machine *m, struct session *s)
{
    LIST_FOREACH_LINK (it, &s->memberships) {
        struct group_member *gm =
            container_of(it, struct group_member, session_link);
        groups_rights_changed(m->groups, gm);
        machine_group_resume(m, gm);
    }
}

void reports_apply(struct machine *m, struct bytes encoded)
{
    struct reader reader = reader_of(encoded);
    struct command_report report;
    command_report_take(&reader, &report);
    assert(reader_done(&reader));
    const struct machine_owner owner = {.node = m->at.node,
                                        .incarnation = m->at.incarnation,
                                        .conn = report.conn};
    struct session *s = session_by_id(m, report.session);
    if (!session_owned_by(m, s, &owner)) {
        return;
    }
    if (report.kind == REPORT_RIGHTS) {
        rights_changed(m, s);
        return;
    }
    if (report.kind == REPORT_PACE && report.member == 0) {
        pace_session(m, s, &report);
        return;
    }
    struct group_member *gm = groups_member(m->groups, report.member);
    if (gm == NULL || gm->session != report.session) {
        return;
    }
    if (report.kind == REPORT_PACE) {
        pace_member(m, gm, &report);
    } else if (report.kind == REPORT_RETURN) {
        return_unsent(m, s, gm, &report);
    } else {
        time_out(m, gm, &report);
    }
    machine_group_resume(m, gm);
}

void reports_apply_closed(struct machine *m, struct session *s,
                          const struct command_closed *closed)
{
    if (machine_level(m) < GROUP_JOBS_LEVEL || !closed->sent_known) {
        return;
    }
    /* Maps a member to the position of its element in the list. */
    struct u64map listed = {0};
    struct reader reader = reader_of(closed->sent);
    struct command_sent sent;
    for (const uint8_t *at = reader.p; command_sent_next(&reader, &sent);
         at = reader.p) {
        (void)u64map_put(&listed, sent.member, (void *)(uintptr_t)at);
    }
    LIST_FOREACH_LINK (it, &s->memberships) {
        struct group_member *gm =
            container_of(it, struct group_member, session_link);
        const uint8_t *at = u64map_get(&listed, gm->row.key);
        sent.number = 0;
        if (at != NULL) {
            reader = reader_of(closed->sent);
            reader.p = at;
            (void)command_sent_next(&reader, &sent);
        }
        (void)groups_return_unsent(m->groups, gm, sent.number);
    }
    u64map_close(&listed);
}
