/* A bridge's log lines, metrics and status. */
#include "base/clock.h"
#include "base/saturating.h"
#include "base/utf8.h"
#include "broker/bridge/pair_private.h"

#include <inttypes.h>
#include <stdio.h>

#define REVIEW_MS  1000U
#define ABSENT_MS  1000U
#define REFUSED_MS 10000U
#define STALL_MS   60000U
#define TOPIC_MAX  160U /* bytes of a topic in a text */

void report_register(struct pair *p)
{
    static const char *const names[METRICS] = {
        [METRIC_OUT] = "messages.out",
        [METRIC_IN] = "messages.in",
        [METRIC_DROPPED] = "messages.dropped",
        [METRIC_CONNECTS] = "connected",
        [METRIC_DISCARDED] = "messages.discarded",
        [METRIC_STALLED] = "stalled_seconds"};
    for (unsigned i = 0; i < METRICS; i++) {
        p->report.metrics[i] = p->host->metric(p->host, names[i]);
    }
    p->report.connected_ms = clock_mono_ms();
}

void report_count(struct pair *p, enum metric m)
{
    p->host->count(p->host, p->report.metrics[m], 1);
    p->report.status.dropped += m == METRIC_DROPPED;
    p->report.status.connects += m == METRIC_CONNECTS;
}

static void write_line(const struct pair *p, int level, enum side side,
                       const char *prefix, const char *text)
{
    char line[BRIDGE_TEXT_SIZE + 256];
    const struct address *a = &p->settings->addresses[p->address];
    if (side == SIDE_LOCAL) {
        (void)snprintf(line, sizeof line, "connection=%.64s local side: %s%s",
                       p->settings->name, prefix, text);
    } else {
        (void)snprintf(line, sizeof line,
                       "connection=%.64s address=%.128s:%.16s %s%s",
                       p->settings->name, a->host, a->port, prefix, text);
    }
    p->host->log(p->host, level, line);
}

static void note_error(struct bridge_status *status, enum side side,
                       const char *text)
{
    status->error_ms = clock_wall_ms();
    (void)snprintf(status->error, sizeof status->error, "%s%.380s",
                   side == SIDE_LOCAL ? "local side: " : "", text);
}

void report_log(struct pair *p, int level, enum side side, const char *text)
{
    write_line(p, level, side, "", text);
    if (level == AVOCET_LOG_WARNING) {
        note_error(&p->report.status, side, text);
    }
}

/* The length of the topic's start, without a partial UTF-8 character. */
static int excerpt_length(struct bytes topic)
{
    return (int)utf8_truncate(topic, TOPIC_MAX).len;
}

void report_incident(struct pair *p, enum incident kind,
                     const struct transfer *t, const char *error)
{
    static const char *const texts[INCIDENTS] = {
        [INCIDENT_BLOCKED] = "a topic waits",
        [INCIDENT_LETTER] = "a message becomes a dead letter",
        [INCIDENT_MISADDRESSED] = "moving a message to $misaddressed",
        [INCIDENT_DISCARDED] = "discarded a message",
        [INCIDENT_LETTER_REFUSED] =
            ("discarded a message that $misaddressed refused (the list needs "
             "disk space)")};
    struct report *r = &p->report;
    r->incidents[kind].unlogged++;
    if (p->now_ms < r->incidents[kind].next_ms) {
        return;
    }
    struct bytes topic = message_topic(t->message);
    char line[BRIDGE_TEXT_SIZE];
    (void)snprintf(line, sizeof line,
                   "%s: %s; topic=%.*s bytes=%" PRIu32 " count=%" PRIu64,
                   texts[kind], error, excerpt_length(topic),
                   (const char *)topic.p, t->message->payload_len,
                   r->incidents[kind].unlogged);
    report_log(p, AVOCET_LOG_WARNING,
               t->origin == SIDE_LOCAL ? SIDE_REMOTE : SIDE_LOCAL, line);
    r->incidents[kind].next_ms = p->now_ms + REVIEW_MS;
    r->incidents[kind].unlogged = 0;
}

/* ---- the status */

static void describe_oldest(char *out, const char *error, struct bytes topic,
                            uint32_t payload_len)
{
    (void)snprintf(out, BRIDGE_TEXT_SIZE,
                   "%s; oldest message: topic=%.*s bytes=%" PRIu32, error,
                   excerpt_length(topic), (const char *)topic.p, payload_len);
}

static bool describe_stall(const struct pair *p, enum side side, char *out)
{
    const struct sender_blockage b = sender_blockage(&p->senders[side]);
    const struct bridge_stored *stored = &p->report.stored;
    uint8_t reason = 0;
    const char *filter = subscriber_refused(&p->subscribers[side], &reason);
    if (side == SIDE_REMOTE && p->now_ms - p->report.connected_ms >= STALL_MS) {
        (void)snprintf(out, BRIDGE_TEXT_SIZE, "not connected");
    } else if (b.first != NULL && p->now_ms - b.since_ms >= STALL_MS) {
        describe_oldest(out, b.error, message_topic(b.first->message),
                        b.first->message->payload_len);
    } else if (side == SIDE_LOCAL && stored->waited_ms >= STALL_MS) {
        describe_oldest(out, SENDER_NO_ROOM, bytes_str(stored->topic),
                        stored->payload_len);
    } else if (filter != NULL) {
        (void)snprintf(out, BRIDGE_TEXT_SIZE,
                       "a subscription was rejected: %s; filter=%.*s",
                       reason_text(reason), excerpt_length(bytes_str(filter)),
                       filter);
    }
    return out[0] != '\0';
}

static void review_stall(struct pair *p, bool runs)
{
    struct report *r = &p->report;
    char cause[BRIDGE_TEXT_SIZE] = "";
    enum side side = SIDE_REMOTE;
    if (runs && !describe_stall(p, side, cause)) {
        side = SIDE_LOCAL;
        (void)describe_stall(p, side, cause);
    }
    memcpy(r->status.stall, cause, sizeof cause);
    if (cause[0] == '\0') {
        return;
    }
    if (r->status.connected) {
        note_error(&r->status, side, cause);
    }
    p->host->count(p->host, r->metrics[METRIC_STALLED],
                   p->now_ms / 1000 - r->reviewed_ms / 1000);
    if (p->now_ms >= r->stall_log_ms) {
        r->stall_log_ms = p->now_ms + STALL_MS;
        write_line(p, AVOCET_LOG_WARNING, side, "stalled: ", cause);
    }
}

static void review(struct pair *p, bool runs)
{
    struct report *r = &p->report;
    struct bridge_status *s = &r->status;
    const struct address *a = &p->settings->addresses[p->address];
    double seconds = (double)(p->now_ms - r->reviewed_ms) / 1000;
    review_stall(p, runs);
    (void)snprintf(s->address, sizeof s->address,
                   strchr(a->host, ':') != NULL ? "[%.255s]:%.32s"
                                                : "%.255s:%.32s",
                   a->host, a->port);
    s->send_rate = (double)(s->sent - r->sent) / seconds;
    s->receive_rate = (double)(s->received - r->received) / seconds;
    r->sent = s->sent;
    r->received = s->received;
    r->reviewed_ms = p->now_ms;
}

void report_step(struct pair *p, bool connected)
{
    struct report *r = &p->report;
    struct bridge_status *s = &r->status;
    const struct sender *out = &p->senders[SIDE_REMOTE];
    s->paused = atomic_load(&p->paused);
    bool runs = p->leads && !s->paused;
    if (connected || !runs) {
        r->connected_ms = p->now_ms;
    }
    s->connected = connected;
    s->absent = !connected && (s->absent || !runs || s->connects == 0 ||
                               p->now_ms - r->connected_ms >= ABSENT_MS);
    s->refused =
        out->blocked_topics > 0 && p->now_ms - out->accepted_ms >= REFUSED_MS;
    s->blocks = out->blocks;
    s->blocked_topics =
        out->blocked_topics +
        max_u64(p->senders[SIDE_LOCAL].blocked_topics, r->stored.topics);
    if (p->now_ms - r->reviewed_ms >= REVIEW_MS) {
        review(p, runs);
    }
    pair_lock(p);
    p->port.status = *s;
    r->stored = p->port.stored;
    pair_unlock(p);
}
