#include "broker/state/routing/reports.h"

#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/failures.h"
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

/* NULL if the assignment has ended. */
static struct group_entry *assignment_of(const struct machine *m,
                                         const struct command_report *report)
{
    struct group_entry *e = groups_entry(m->groups, report->job);
    bool holds = e != NULL && e->member != NULL &&
                 e->member->row.key == report->member &&
                 e->number == report->number && e->number != 0;
    return holds ? e : NULL;
}

static void time_out(struct machine *m, const struct session *s,
                     const struct command_report *report)
{
    struct group_entry *e = assignment_of(m, report);
    if (e != NULL && e->group->policy.default_ack_timeout && e->handed == 1) {
        groups_default_time_out(m->groups, e, s->version == MQTT_5_0);
    } else if (e != NULL) {
        groups_time_out(m->groups, e, report->excused);
    }
}

static void fail(struct machine *m, const struct group_member *gm,
                 const struct command_report *report)
{
    struct group_entry *e = assignment_of(m, report);
    if (e != NULL) {
        groups_fail(m->groups, e, &report->failure);
    }
    machine_group_heard(m, gm);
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

static void extend(struct machine *m, struct session *s)
{
    if (machine_level(m) < JOB_REQUEST_LEVEL) {
        return;
    }
    LIST_FOREACH_LINK (it, &s->memberships) {
        groups_extend_leaving(
            m->groups, container_of(it, struct group_member, session_link));
    }
}

/* Returns the report's session, or NULL if its connection has lost that. */
static struct session *decode(const struct machine *m, struct bytes encoded,
                              struct command_report *out)
{
    struct reader reader = reader_of(encoded);
    command_report_take(&reader, out);
    assert(reader_done(&reader));
    const struct machine_owner owner = {.node = m->at.node,
                                        .incarnation = m->at.incarnation,
                                        .conn = out->conn};
    struct session *s = session_by_id(m, out->session);
    return session_owned_by(m, s, &owner) ? s : NULL;
}

bool reports_is_late_failure(const struct machine *m, struct bytes encoded)
{
    struct command_report report;
    const struct session *s = decode(m, encoded, &report);
    return report.kind == REPORT_FAILED &&
           (s == NULL || assignment_of(m, &report) == NULL);
}

void reports_apply(struct machine *m, struct bytes encoded)
{
    struct command_report report;
    struct session *s = decode(m, encoded, &report);
    if (s == NULL) {
        return;
    }
    if (report.kind == REPORT_RIGHTS) {
        rights_changed(m, s);
        return;
    }
    if (report.kind == REPORT_EXTENDED) {
        extend(m, s);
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
    } else if (report.kind == REPORT_TIMED_OUT) {
        time_out(m, s, &report);
    } else if (machine_level(m) >= JOB_REQUEST_LEVEL) {
        fail(m, gm, &report);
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
