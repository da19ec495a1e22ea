#include "admin/http/monitoring/checks/delayed.h"

#include "admin/http/core/context.h"
#include "broker/replica/pressure.h"
#include "broker/state/commands/propose.h"
#include "broker/state/model/backlog.h"
#include "broker/state/quota/refusals.h"
#include "broker/state/routing/holds.h"
#include "broker/state/routing/letters.h"

#include <inttypes.h>

#define OWNER_SHOWN_MAX      64u
#define DELAYED_OWNERS_NAMED 3u
#define DELAYED_LOW_PERCENT  90u /* below it, the alarm ends */
#define LINE_LATE_MS 5000U       /* a shorter wait in a line is only a burst */

static void describe_owner(struct buf *out, struct delayed_owner owner)
{
    if (owner.name.len == 0) {
        buf_add_str(out, owner.api ? "the HTTP API" : "anonymous clients");
        return;
    }
    buf_printf(out, "%s \"%s\"", owner.api ? "API caller" : "user",
               log_escape((char[OWNER_SHOWN_MAX]){0}, OWNER_SHOWN_MAX,
                          owner.name.p, owner.name.len));
}

/* Messages fire all the time, so the count may touch the limit only briefly. */
static bool sample_limit(struct findings *out, struct machine *m, bool was_full)
{
    struct delayed *delayed = machine_delayed(m);
    uint64_t peak = delayed_reset_peak(delayed);
    uint64_t max = 0;
    if (!text_number(machine_setting(m, bytes_str("delayed_max")), &max) ||
        max == 0 ||
        (peak < max && (!was_full || peak * 100 / DELAYED_LOW_PERCENT < max))) {
        return false;
    }
    struct delayed_share top[DELAYED_OWNERS_NAMED];
    size_t count =
        delayed_owners_top(delayed_owners(delayed), top, DELAYED_OWNERS_NAMED);
    struct buf owners = {0};
    for (size_t i = 0; i < count; i++) {
        buf_add_str(&owners, i == 0 ? "; most are held by " : ", ");
        describe_owner(&owners, top[i].owner);
        buf_printf(&owners, " (%" PRIu64 ")", (uint64_t)top[i].count);
    }
    buf_add_u8(&owners, 0);
    struct finding *f = findings_add(
        out, ALARM_DELAYED_FULL, NO_SUBJECT,
        "max_delayed_messages (%" PRIu64
        ") was reached, which refuses new delayed messages of all users%s",
        max, (const char *)owners.data);
    finding_advise(f,
                   "cancel the messages of a faulty user, or raise the limit");
    finding_command(f, "avocetctl config set max_delayed_messages=%" PRIu64,
                    2 * (peak > max ? peak : max));
    buf_close(&owners);
    return true;
}

static void sample_lines(struct findings *out, struct machine *m,
                         uint64_t count)
{
    const struct quotas *q = machine_quotas(m);
    struct delayed_view v;
    if (!holds_oldest_in_line(m, &v) || v.due_ms + LINE_LATE_MS > *q->now_ms) {
        return;
    }
    const struct delayed_owner owner = delayed_owner_of(&v);
    char label[QUOTA_LABEL_SIZE];
    (void)quota_label(q->tenant_of(m, holder_login(owner.api, owner.name)),
                      label);
    struct finding *f = findings_add(
        out, ALARM_DELAYED_HELD, NO_SUBJECT,
        "%" PRIu64 " delayed messages are due, but wait behind others with "
        "many receivers; the oldest is of tenant \"%s\"",
        count, label);
    finding_advise(f, "spread out or cancel its delayed messages");
}

static void sample_holds(struct findings *out, struct machine *m)
{
    uint64_t count = delayed_holds_count(delayed_holds(machine_delayed(m)));
    struct buf name = {0};
    if (holds_name_blocker(m, &name)) {
        struct bytes blocker = buf_bytes(&name);
        bool is_full = backlog_disks_are_full(m);
        struct finding *f = findings_add(
            out, ALARM_DELAYED_HELD, NO_SUBJECT,
            "%" PRIu64 " delayed messages are due, but wait because %s no room "
            "for \"%s\"",
            count,
            is_full ? "the disks are full, and have" : "max_queue_disk leaves",
            BYTES_TEXT(blocker));
        finding_advise(f, "start its consumer, %s",
                       is_full ? "or free or add disk space"
                               : "purge a backlog, or raise max_queue_disk");
        if (!is_full && quota_disk_use_of_letters(machine_quotas(m)) >
                            backlog_disk_max(m) / 100 * LETTERS_DISK_FLOOR) {
            finding_advise(f, "dead letters use that room too, so replay or "
                              "delete them; list them with");
            finding_command(f, "avocetctl dead-letters list");
        }
    } else {
        sample_lines(out, m, count);
    }
    buf_close(&name);
}

static bool sample_grace(struct findings *out, const struct replica *r)
{
    if (!replica_holds_named_timeouts(r)) {
        return false;
    }
    struct finding *f = findings_add(
        out, ALARM_DELAYED_HELD, NO_SUBJECT,
        "delayed messages are due, but full disks have refused payments, "
        "which get a minute to be repeated");
    finding_advise(f, "wait; the time-outs then fire by themselves");
    return true;
}

static bool sample_full_disks(struct findings *out, struct replica *r)
{
    if (!replica_leads(r) ||
        machine_next_fire(replica_machine(r)) > replica_now_ms(r)) {
        return false;
    }
    if (replica_shortage_text(r) == NULL || !replica_holds_timeouts(r)) {
        return sample_grace(out, r);
    }
    struct finding *f = findings_add(
        out, ALARM_DELAYED_HELD, NO_SUBJECT,
        "delayed messages are due, but all of them wait because the disks are "
        "full");
    finding_advise(f, "free or add disk space, or start the consumers of the "
                      "largest backlogs");
    finding_command(f, "avocetctl queues list");
    return true;
}

void delayed_alarms_sample(struct findings *out, struct replica *r, bool *full)
{
    struct machine *m = replica_machine(r);
    *full = sample_limit(out, m, *full);
    if (!sample_full_disks(out, r)) {
        sample_holds(out, m);
    }
}
