#include "admin/http/monitoring/checks/discards.h"

#include "base/clock.h"
#include "base/discard.h"

#include <inttypes.h>

#define LATEST_NAMED         3U
#define QUEUE_NAME_SHOWN_MAX 64U

struct assessment {
    enum counter reason;
    enum severity severity;
    const char *remedy;
};

/* A discard is a notice if its publisher or an operator has asked for it, and a
 * warning if its delivery was not promised. */
static const struct assessment assessments[] = {
    {COUNTER_DELIVERY_DROPPED_EXPIRED, SEVERITY_NOTICE,
     "if these messages were needed, add consumers, or publish with a longer "
     "expiry interval"},
    {COUNTER_DELIVERY_DROPPED_AGE, SEVERITY_NOTICE,
     "if these jobs were needed, add consumers, or set on_max_age=dead_letter"},
    {COUNTER_DELIVERY_DROPPED_SESSION, SEVERITY_WARNING,
     "check the client's session expiry and Clean Start flag"},
    {COUNTER_DELIVERY_DROPPED_DENIED, SEVERITY_WARNING,
     "check the subscriber's permissions"},
    {COUNTER_DELIVERY_DROPPED_QOS0, SEVERITY_WARNING,
     "use QoS 1, or share the load in a group"},
    {COUNTER_DELIVERY_DROPPED_NODE_LOST, SEVERITY_WARNING,
     "use QoS 1, with a persistent session or a queue"},
    {COUNTER_MESH_DROPPED, SEVERITY_WARNING,
     "check that node and the link to it"},
    {COUNTER_MESSAGES_DELAYED_EMPTY, SEVERITY_WARNING,
     "an empty payload cancels a time-out, so give it a payload, or cancel "
     "with the delay 0"},
    {COUNTER_DROPPED_QUOTA, SEVERITY_WARNING,
     "delete retained messages, or raise max_retained_messages, "
     "max_retained_bytes or the tenant's max_disk"},
    {COUNTER_MESSAGES_MISADDRESSED, SEVERITY_CRITICAL,
     "correct the publisher's topic"},
    {COUNTER_SHARED_DEAD_LETTERS_DROPPED, SEVERITY_CRITICAL,
     "replay dead letters before they reach their age or size limit"},
    {COUNTER_DELIVERY_DROPPED_OVERTAKEN, SEVERITY_CRITICAL,
     "raise the stream's retention, or add consumers; 'avocetctl streams show' "
     "marks a count that is only a bound"},
    {COUNTER_STREAMS_EVICTED, SEVERITY_CRITICAL,
     "the streams have used up their half of max_queue_disk before their own "
     "limits; raise it, or lower their max_bytes"},
    {COUNTER_DROPPED_MESSAGE_SIZE, SEVERITY_CRITICAL,
     "send smaller messages, or raise message_size_limit"},
};

static const struct assessment *assess(const struct discard_record *r)
{
    static const struct assessment other = {
        .severity = SEVERITY_CRITICAL,
        .remedy = "check these consumers and their backlog limits"};
    static const struct assessment chosen = {
        .severity = SEVERITY_NOTICE,
        .remedy = "if these jobs were needed, add consumers, raise the queue's "
                  "limits, or set overflow=reject"};
    if (r->is_chosen) {
        return &chosen;
    }
    for (size_t i = 0; i < sizeof assessments / sizeof *assessments; i++) {
        if (assessments[i].reason == r->reason) {
            return &assessments[i];
        }
    }
    return &other;
}

/* Names the latest records, and the most severe one. */
static void report_drops(struct findings *out,
                         const struct discard_record *records, size_t count)
{
    size_t worst = 0;
    for (size_t i = 1; i < count; i++) {
        if (assess(&records[i])->severity > assess(&records[worst])->severity) {
            worst = i;
        }
    }
    struct buf list = {0};
    size_t named = 0;
    for (size_t i = 0; i < count; i++) {
        const struct discard_record *r = &records[i];
        char queue[QUEUE_NAME_SHOWN_MAX];
        if (i < LATEST_NAMED || i == worst) {
            buf_printf(&list, "%s%" PRIu64 " for \"%s\" (%s)",
                       named++ > 0 ? ", " : "", r->count,
                       log_escape(queue, sizeof queue, r->queue, r->queue_len),
                       counter_name(r->reason));
        }
    }
    if (named < count) {
        buf_printf(&list, ", and %zu more in the log", count - named);
    }
    const struct assessment *severest = assess(&records[worst]);
    struct finding *f =
        findings_add_as(out, ALARM_DROPS, severest->severity, NO_SUBJECT,
                        "messages were discarded: %.*s", (int)list.len,
                        (const char *)list.data);
    finding_advise(f, "%s", severest->remedy);
    if (worst != 0) {
        finding_advise(f, "%s", assess(&records[0])->remedy);
    }
    if (count == 1) {
        finding_caused_by(f, ALARM_GROUP_FULL,
                          bytes_of(records->queue, records->queue_len));
    }
    buf_close(&list);
}

static void report_missed(struct findings *out, const struct discard_record *r)
{
    struct finding *f =
        findings_add(out, ALARM_GROUP_QOS0, bytes_of(r->queue, r->queue_len),
                     "queue \"%s\" had no consumer and does not store QoS 0, "
                     "so it missed messages (%" PRIu64 ")",
                     LOG_TEXT(r->queue, r->queue_len), r->count);
    finding_advise(f, "publish at QoS 1");
}

void discards_check(struct findings *out)
{
    struct discard_record records[DISCARD_RECORDS_MAX];
    size_t count = discard_list(
        clock_wall_ms() - alarm_kinds[ALARM_DROPS].lasts_ms, records);
    size_t drops = 0;
    for (size_t i = 0; i < count; i++) {
        if (records[i].reason == COUNTER_SHARED_QOS0_MISSED) {
            report_missed(out, &records[i]);
        } else if (records[i].reason != COUNTER_DELIVERY_DROPPED_DRAINED) {
            records[drops++] = records[i]; /* a purge needs no alarm */
        }
    }
    if (drops > 0) {
        report_drops(out, records, drops);
    }
}
