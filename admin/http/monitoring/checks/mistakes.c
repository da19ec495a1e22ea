#include "admin/http/monitoring/checks/mistakes.h"

#include "base/clock.h"
#include "base/report/mistake.h"
#include "base/units.h"
#include "broker/calendar/cron.h"
#include "broker/session/delayed.h"

#define SCHEDULES_SAMPLED 4U /* each can cost a disk read */
#define ZONE_NOTICE_MS    (7 * UNITS_DAY_MS)

static const struct {
    const char *name, *subject, *summary, *remedy;
    bool is_notice; /* it may well be intended */
} kinds[MISTAKE_KINDS] = {
    [MISTAKE_SHORT_TIMEOUT] = {"short_timeout", "consumer",
                               "had a job time out behind a longer job of "
                               "another group, and may run it several times",
                               .remedy =
                                   "give its groups the same ack_timeout_s, or "
                                   "use a connection for each group"},
    [MISTAKE_BLOCKED_HANDLER] =
        {"blocked_handler", "consumer",
         "published during a job and then hung; its library may stop reading "
         "while jobs wait, as Paho for Java and Paho for Go do",
         .remedy = "give its group prefetch=2 (for Paho for Java, prefetch=8 "
                   "is enough), or publish on a second connection"},
    [MISTAKE_LONG_JOBS] =
        {"long_jobs", "consumer",
         "has collected many long jobs while it finished short ones, and no "
         "other consumer can get those",
         .remedy = "give its group prefetch=20, or the number of jobs that "
                   "one consumer should hold",
         .is_notice = true},
    [MISTAKE_EMPTY_CLIENT_ID] =
        {"empty_client_id", "a client at",
         "has no client id, so this node could not send it on while it had no "
         "quorum; its library may never try the next server",
         .remedy = "give the client an id that it keeps when it reconnects"},
    [MISTAKE_QOS0_UNLIMITED] = {"qos0_unlimited", "group",
                                "got QoS 0 messages, to which a pause, "
                                "rate_messages and max_inflight do not apply",
                                .remedy = "publish at QoS 1"},
    [MISTAKE_SCHEDULES_CANCELLED] =
        {"schedules_cancelled", "account",
         "was deleted, which cancelled its repeating messages",
         .remedy = "schedule them again if they are needed, and rotate a key "
                   "instead of replacing it"},
    [MISTAKE_OUTDATED_ZONE] =
        {"outdated_timezone", "a cron schedule for topic",
         "has other time zone rules than this host, and may fire at the wrong "
         "time",
         .remedy = "update tzdata on all nodes, and schedule it again"},
    [MISTAKE_QOS2_LOOP] =
        {"qos2_loop", "consumer",
         "keeps reconnecting without confirming a QoS 2 job, which MQTT "
         "requires at every resume, despite max_deliveries",
         .remedy = "if the job crashes it, connect once with a clean session, "
                   "and subscribe at QoS 1"},
    [MISTAKE_EARLY_PUBCOMP] =
        {"early_pubcomp", "consumer",
         "completes its QoS 2 jobs twice; its library does so before the "
         "handler has run, as Paho for Java does, and can lose them",
         .remedy = "subscribe at QoS 1"},
    [MISTAKE_HANGING_MESSAGE] =
        {"hanging_message", "sink",
         "has a message that hangs at each attempt, while its other messages "
         "wait",
         .remedy = "look for a locked row or an unavailable partition, lower "
                   "timeout_s, or give such topics a sink of their own"},
};

static const enum alarm_object objects[MISTAKE_KINDS] = {
    [MISTAKE_SHORT_TIMEOUT] = OBJECT_CLIENT,
    [MISTAKE_BLOCKED_HANDLER] = OBJECT_CLIENT,
    [MISTAKE_LONG_JOBS] = OBJECT_CLIENT,
    [MISTAKE_QOS2_LOOP] = OBJECT_CLIENT,
    [MISTAKE_QOS0_UNLIMITED] = OBJECT_GROUP,
    [MISTAKE_HANGING_MESSAGE] = OBJECT_SINK,
};

void mistakes_check(struct findings *out)
{
    for (enum mistake_kind kind = 0; kind < MISTAKE_KINDS; kind++) {
        struct mistake found;
        if (!mistake_find(kind, alarm_kinds[ALARM_USAGE_MISTAKE].lasts_ms,
                          &found)) {
            continue;
        }
        struct finding *f = findings_add_as(
            out, ALARM_USAGE_MISTAKE,
            kinds[kind].is_notice ? SEVERITY_NOTICE : SEVERITY_WARNING,
            bytes_str(kinds[kind].name), "%s \"%s\" %s", kinds[kind].subject,
            LOG_TEXT(found.subject, found.subject_len), kinds[kind].summary);
        finding_set_object(f, objects[kind],
                           bytes_of(found.subject, found.subject_len));
        finding_advise(f, "%s", kinds[kind].remedy);
    }
}

/* ---- time zones */

void mistakes_sample_zones(struct buf *out, const struct delayed *delayed,
                           struct pair *cursor)
{
    const struct pairs *all = &delayed_owners(delayed)->repeating;
    for (unsigned i = 0; i < SCHEDULES_SAMPLED; i++) {
        const struct pair *next = pairs_at(all, pairs_seek(all, *cursor));
        if (next == NULL) {
            *cursor = (struct pair){0};
            return;
        }
        *cursor = (struct pair){next->high, next->low + 1};
        struct delayed_view v;
        if (delayed_get(delayed, next->low, &v) && v.cron.len > 0) {
            buf_add_blob(out, v.message.topic);
            buf_add_blob(out, v.cron);
        }
    }
}

/* False if this host does not know the zone. */
static bool is_outdated(struct bytes stored, uint64_t now_ms)
{
    const struct cron_source source = cron_source(stored);
    uint64_t soon_ms = now_ms + ZONE_NOTICE_MS;
    struct buf fresh = {0};
    bool outdated =
        delayed_compile_cron(&fresh, source.expression, source.zone, now_ms) ==
            NULL &&
        (cron_next(stored, now_ms) != cron_next(buf_bytes(&fresh), now_ms) ||
         cron_next(stored, soon_ms) != cron_next(buf_bytes(&fresh), soon_ms));
    buf_close(&fresh);
    return outdated;
}

bool mistakes_check_zones(struct bytes sample)
{
    struct reader in = reader_of(sample);
    while (reader_left(&in) > 0) {
        struct bytes topic = reader_blob(&in);
        if (is_outdated(reader_blob(&in), clock_wall_ms())) {
            mistake_note(MISTAKE_OUTDATED_ZONE, topic);
            return false;
        }
    }
    return true;
}
