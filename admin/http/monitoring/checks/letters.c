#include "admin/http/monitoring/checks/letters.h"

#include "admin/http/core/dates.h"
#include "admin/http/monitoring/checks/overlaps.h"
#include "admin/http/monitoring/checks/owners.h"
#include "base/units.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/backlog_outlook.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/sinks.h"

#include <inttypes.h>

/* Percentage points of max_queue_disk before trimming begins. The alarm also
 * needs dead letters of at least half of the part that is never deleted. */
#define AT_RISK_MARGIN 10U

static void advise_listing(struct finding *f, struct bytes list)
{
    finding_advise(f, "see why with");
    finding_command(f, "avocetctl dead-letters list %s", SHELL_WORD(list));
}

void letter_alarms_advise(struct finding *f, struct bytes list,
                          const char *repair)
{
    advise_listing(f, list);
    finding_advise(f, "%s, and then run", repair);
    finding_command(f, "avocetctl dead-letters replay %s --all",
                    SHELL_WORD(list));
}

static void advise_deleting(struct finding *f, struct bytes name)
{
    finding_advise(f, "it had subscribers only at QoS 0, so if they were just "
                      "looking, preview the deletion of its dead letters with");
    finding_command(f, "avocetctl dead-letters delete %s --all --dry-run",
                    SHELL_WORD(name));
    finding_advise(f,
                   "otherwise start a consumer, and run avocetctl dead-letters "
                   "replay %s --all",
                   SHELL_WORD(name));
}

static bool accepts_replay(const struct group *g)
{
    return g != NULL && (g->durable || g->member_count > 0);
}

static bool has_prefix(struct bytes list, const char *prefix)
{
    size_t length = strlen(prefix);
    return list.len > length && memcmp(list.p, prefix, length) == 0;
}

/* "sink" or "stream"; NULL for the list of an ordinary group. */
static const char *owner_of(struct bytes list)
{
    if (has_prefix(list, "$share/" SINK_GROUP_PREFIX)) {
        return "sink";
    }
    return has_prefix(list, "$share/" STREAM_GROUP_PREFIX) ? "stream" : NULL;
}

/* No command can restore the definition, so a replay would fail now. */
static void advise_recreating(struct finding *f, struct bytes name)
{
    finding_advise(
        f,
        "the %s was deleted; create it again with the same name and filter, "
        "and run avocetctl dead-letters replay %s --all; if the messages are "
        "not needed, see avocetctl dead-letters delete %s --all --dry-run",
        owner_of(name), SHELL_WORD(name), SHELL_WORD(name));
}

static void advise_declaring(struct finding *f, struct bytes name)
{
    finding_advise(f, "start a consumer, or declare the queue with");
    finding_command(f, "avocetctl queues set %s declared=true",
                    SHELL_WORD(name));
    finding_advise(f, "then run");
    finding_command(f, "avocetctl dead-letters replay %s --all",
                    SHELL_WORD(name));
}

static void advise_replaying(struct finding *f, struct machine *m,
                             struct bytes name)
{
    if (accepts_replay(groups_named(machine_groups(m), name)) ||
        bridge_owns_letters(m, name)) {
        finding_advise(f, "return them to the queue with");
        finding_command(f, "avocetctl dead-letters replay %s --all",
                        SHELL_WORD(name));
    } else if (owner_of(name) != NULL) {
        advise_recreating(f, name);
    } else {
        advise_declaring(f, name);
    }
}

/* Only an operator knows whether another queue has done their work. */
static void advise_on_copies(struct finding *f, struct bytes name)
{
    finding_advise(f, "check which jobs must still run with");
    finding_command(f, "avocetctl dead-letters list %s", SHELL_WORD(name));
    finding_advise(f,
                   "to run them all, start this queue's consumer, and run "
                   "avocetctl dead-letters replay %s --all",
                   SHELL_WORD(name));
    finding_advise(
        f,
        "if a queue NEW has replaced it, instead run avocetctl queues set %s "
        "declared=true, replay, and see what a move would do with avocetctl "
        "queues move %s NEW --undeclare --dry-run",
        SHELL_WORD(name), SHELL_WORD(name));
}

static void advise_on_ended(struct finding *f, struct overlap_cache *overlaps,
                            struct machine *m, const struct lane *lane,
                            const struct letter_counts *counts)
{
    struct bytes name = buf_bytes(&lane->name);
    if (counts->observed == lane->count) {
        advise_deleting(f, name);
        return;
    }
    const struct group *g = groups_named(machine_groups(m), name);
    struct overlaps others = {0};
    if ((g == NULL || g->member_count == 0) && owner_of(name) == NULL) {
        others = overlaps_advise(f, overlaps, m, machine_groups(m), name);
    }
    if (others.count > 0 || others.may_have_more) {
        advise_on_copies(f, name);
    } else {
        advise_replaying(f, m, name);
    }
}

static void report_ended(struct findings *out, struct overlap_cache *overlaps,
                         struct machine *m, const struct lane *lane,
                         const struct letter_counts *counts)
{
    struct bytes name = buf_bytes(&lane->name);
    const struct letter_ageing ageing = letters_ageing(m, lane);
    bool ages = !ageing.only_left_behind || counts->begins_left_behind;
    uint64_t age_ms = ages ? ageing.max_ms : 0;
    char date[UNITS_TEXT_SIZE];
    struct finding *f = findings_add_for(
        out, owners_of_letters(m, name), ALARM_GROUP_ENDED, SEVERITY_WARNING,
        name,
        "queue \"%s\" ended with unfinished jobs (%" PRIu32
        "), which are dead letters now%s%s",
        BYTES_TEXT(name), counts->ended,
        age_ms != 0 ? " and begin to expire at " : "",
        age_ms != 0 ? units_format_time(
                          date_of_deadline(counts->ended_ms + age_ms), date)
                    : "");
    advise_on_ended(f, overlaps, m, lane, counts);
}

static void report_unconfirmed(struct findings *out, struct machine *m,
                               struct bytes name, uint32_t count)
{
    struct finding *f = findings_add_for(
        out, owners_of_letters(m, name), ALARM_QOS2_UNCONFIRMED,
        SEVERITY_WARNING, name,
        "consumers of queue \"%s\" did not confirm QoS 2 jobs (%" PRIu32
        "), which may have run and are dead letters now",
        BYTES_TEXT(name), count);
    finding_advise(f, "check which have run");
    finding_command(f, "avocetctl dead-letters list %s --reason unconfirmed",
                    SHELL_WORD(name));
    finding_advise(f,
                   "replay or delete them; to retry such jobs automatically, "
                   "set redeliver_qos2=true or subscribe at QoS 1");
}

static void report_group(struct findings *out, struct overlap_cache *overlaps,
                         struct machine *m, const struct lane *lane,
                         struct letter_counts counts)
{
    struct bytes name = buf_bytes(&lane->name);
    struct finding *f = findings_add_for(
        out, owners_of_letters(m, name), ALARM_DEAD_LETTERS, SEVERITY_WARNING,
        name,
        "%s \"%s\" has dead letters: %" PRIu32
        " %s not processed, and can be replayed",
        bridge_owns_letters(m, name) ? "the bridge's list" : "queue",
        BYTES_TEXT(name), lane->count,
        lane->count == 1 ? "message was" : "messages were");
    if (counts.ended > 0) {
        advise_on_ended(f, overlaps, m, lane, &counts);
        report_ended(out, overlaps, m, lane, &counts);
        finding_caused_by(f, ALARM_GROUP_ENDED, name);
    } else {
        advise_listing(f, name);
        finding_advise(f, "correct the cause");
        advise_replaying(f, m, name);
    }
    if (counts.unconfirmed > 0) {
        report_unconfirmed(out, m, name, counts.unconfirmed);
        finding_caused_by(f, ALARM_QOS2_UNCONFIRMED, name);
    }
    const struct group *g = groups_named(machine_groups(m), name);
    size_t prefix = strlen(SINK_GROUP_PREFIX);
    if (g != NULL && g->policy.sink && g->name.len > prefix) {
        finding_caused_by(f, ALARM_SINK_REJECTING,
                          bytes_of(g->name.p + prefix, g->name.len - prefix));
    }
}

/* A list of a few large letters is near its limit when the next may not fit. */
static bool is_near_limit(const struct lane *lane, uint64_t bytes,
                          uint64_t max_bytes)
{
    return max_bytes != 0 && lane->count > 0 &&
           (backlog_grown(bytes) >= max_bytes ||
            bytes + bytes / lane->count > max_bytes);
}

static void check_limit(struct findings *out, struct letter_sample *s,
                        struct machine *m, const struct lane *lane)
{
    struct bytes name = buf_bytes(&lane->name);
    uint64_t max_bytes = letters_max_bytes(m, lane);
    uint64_t bytes = letters_used_bytes(m, lane);
    if (!is_near_limit(lane, bytes, max_bytes)) {
        return;
    }
    /* The kind's last place is for the finding about max_queue_disk. */
    struct bytes tenant = owners_of_letters(m, name);
    if (!findings_have_reserve(out, tenant, ALARM_LETTERS_AT_RISK,
                               SEVERITY_WARNING) &&
        ++s->lists_at_risk >= alarm_kinds[ALARM_LETTERS_AT_RISK].limit) {
        return;
    }
    bool has_policy = !letters_are_groupless(name);
    const char *limit = letters_are_bounded_by_login(m, lane)
                            ? "the size limit for one login"
                            : "their size limit";
    char size[UNITS_TEXT_SIZE];
    struct finding *f = findings_add_for(
        out, tenant, ALARM_LETTERS_AT_RISK, SEVERITY_WARNING, name,
        "the dead letters of \"%s\" use %" PRIu64 " %% of %s (%s); at that "
        "limit, the oldest are deleted",
        BYTES_TEXT(name), bytes * 100 / max_bytes,
        has_policy ? "dead_letter_max_bytes" : limit,
        units_format_size(max_bytes, size));
    if (has_policy) {
        finding_advise(f, "to gain time, stop the failing consumers, or raise "
                          "dead_letter_max_bytes in the queue's policy");
    }
    advise_listing(f, name);
    finding_advise(f, "correct the cause, and replay or delete them");
}

/* Counts the list if its $share group has ended as a leftover. */
static bool has_place(struct letter_sample *s, struct machine *m,
                      const struct lane *lane)
{
    if (s->tallies.count == LETTER_LISTS_MAX) {
        return false;
    }
    const struct group *g =
        groups_named(machine_groups(m), buf_bytes(&lane->name));
    bool has_ended = g == NULL || (g->member_count == 0 && g->left_ms == 0);
    return !has_ended || !letters_ageing(m, lane).only_left_behind ||
           s->leftover_lists++ < ALARM_LEFTOVERS_MAX;
}

/* An undeclared queue becomes a leftover if its jobs keep waiting. */
static bool is_at_risk(struct machine *m, const struct lane *lane)
{
    const struct group *g =
        groups_named(machine_groups(m), buf_bytes(&lane->name));
    return letters_may_be_trimmed(m, lane) ||
           (g != NULL && !g->policy.declared && g->member_count == 0 &&
            (group_unfinished(g) > 0 || groups_linger_end_ms(g) != 0));
}

void letter_alarms_sample_list(struct findings *out, struct letter_sample *s,
                               struct machine *m, const struct lane *lane)
{
    struct bytes name = buf_bytes(&lane->name);
    if (is_at_risk(m, lane)) {
        s->disk_bytes += backlog_page_bytes(m, lane_disk_bytes(lane));
    }
    check_limit(out, s, m, lane);
    if (bytes_equal_str(name, LETTERS_UNMATCHED)) {
        struct finding *f = findings_add_for(
            out, owners_of_letters(m, name), ALARM_DEAD_LETTERS,
            SEVERITY_WARNING, name,
            "%" PRIu32 " %s reached no subscriber, and can be replayed",
            lane->count,
            lane->count == 1 ? "time-out or other stored message"
                             : "time-outs or other stored messages");
        letter_alarms_advise(f, name, "start their consumer");
    } else if (bytes_equal_str(name, LETTERS_MISADDRESSED)) {
        struct finding *f =
            findings_add_for(out, owners_of_letters(m, name),
                             ALARM_DEAD_LETTERS, SEVERITY_WARNING, name,
                             "misaddressed or refused messages were "
                             "acknowledged (kept: %" PRIu32 ")",
                             lane->count);
        letter_alarms_advise(
            f, name,
            "correct the topic, permission or limit that each one's error "
            "names; a replay leaves some, such as those with $delayed or "
            "$dedup, so "
            "publish those again if they are still needed, and delete them "
            "from the list; start a consumer for the others");
    } else if (has_place(s, m, lane)) {
        report_group(out, s->overlaps, m, lane,
                     letter_tallies_add(&s->tallies, &s->known, lane));
    } else if (findings_have_reserve(out, owners_of_letters(m, name),
                                     ALARM_DEAD_LETTERS, SEVERITY_WARNING)) {
        report_group(out, s->overlaps, m, lane, (struct letter_counts){0});
    } else {
        s->unnamed_lists++;
    }
}

void letter_alarms_sample(struct findings *out, const struct letter_sample *s,
                          struct machine *m)
{
    if (s->unnamed_lists > 0) {
        struct finding *f = findings_add(
            out, ALARM_DEAD_LETTERS, NO_SUBJECT,
            "further groups (%" PRIu64 ") have dead letters", s->unnamed_lists);
        finding_advise(f, "list them with");
        finding_command(f, "avocetctl dead-letters list");
    }
    struct backlog_status status;
    backlog_status(m, &status);
    uint64_t percent = status.disk_max / 100;
    unsigned mark = letters_trim_percent(m);
    if (percent != 0 &&
        status.disk_bytes >= percent * (mark - AT_RISK_MARGIN) &&
        s->disk_bytes >= percent * letters_floor_percent(m) / 2) {
        struct finding *f =
            findings_add(out, ALARM_LETTERS_AT_RISK, NO_SUBJECT,
                         "backlogs and dead letters use %" PRIu64
                         " %% of max_queue_disk, and from %u %% on the oldest "
                         "dead letters are deleted to make room for new data, "
                         "except in queues that are declared, or whose "
                         "consumers return in time",
                         status.disk_bytes / percent, mark);
        finding_advise(f, "raise max_queue_disk, or correct the cause and then "
                          "replay them; list them with");
        finding_command(f, "avocetctl dead-letters list");
    }
}
