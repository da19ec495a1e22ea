#include "admin/http/monitoring/checks/silence.h"

#include "base/mem.h"
#include "broker/net/worker.h"

#include <inttypes.h>

#define CLIENTS_PER_SCAN 4096U /* so a round of many clients takes several */

struct silence_worker {
    struct findings members;
    struct findings subscribers; /* of the last complete round */
    struct findings round;       /* of the current one */
    size_t cursor;
    bool scanning;
};

struct scan {
    struct job job;
    struct silence_worker *worker;
    uint64_t limit_ms;
    size_t cursor; /* afterwards 0 if the round is complete */
    struct findings members, subscribers;
};

static void report_member(void *out, const struct session_info *info)
{
    struct bytes id = info->client_id;
    uint64_t silent_s = info->jobs_silent_ms / 1000;
    if (info->jobs_held == 0) {
        struct finding *f =
            findings_add(out, ALARM_CONSUMER_SILENT, id,
                         "client \"%s\" lets its jobs time out, and has not "
                         "acknowledged or extended one for %" PRIu64 " s",
                         BYTES_TEXT(id), silent_s);
        finding_advise(f, "restart it, or raise ack_timeout_s");
        return;
    }
    struct finding *f =
        findings_add(out, ALARM_CONSUMER_SILENT, id,
                     "client \"%s\" holds jobs of a shared group (%" PRIu32
                     ") and has left one unacknowledged for %" PRIu64 " s",
                     BYTES_TEXT(id), info->jobs_held, silent_s);
    finding_advise(f, "if jobs take this long, publish to $job/extend or raise "
                      "consumer_silence_alarm");
    finding_advise(f, "if it waits for a batch, set prefetch to that size");
    finding_advise(
        f, "otherwise set ack_timeout_s, and restart it or disconnect it");
    finding_command(f, "avocetctl clients kick %s", SHELL_WORD(id));
}

static void check_subscriber(struct scan *scan, struct session *s)
{
    uint64_t stalled_ms = session_watch_window(s);
    bool is_full = stalled_ms >= scan->limit_ms;
    uint64_t waited_ms = is_full ? stalled_ms : session_skipped_ms(s);
    if (waited_ms < scan->limit_ms) {
        return;
    }
    struct session_info info;
    session_info(s, &info);
    struct bytes id = info.client_id;
    struct finding *f = findings_add(
        &scan->subscribers, ALARM_SUBSCRIBER_STALLED, id,
        "client \"%s\" has left messages (%" PRIu32
        ") unacknowledged for %" PRIu64 " s, %s",
        BYTES_TEXT(id), info.inflight - info.jobs_held, waited_ms / 1000,
        is_full ? "so it gets no more at QoS 1 or 2"
                : "but has acknowledged later ones");
    finding_advise(f,
                   "let it acknowledge every message; to have failed "
                   "messages retried, subscribe to "
                   "$share/GROUP/FILTER, and give that group ack_timeout_s=60");
    if (info.version != MQTT_5_0) {
        finding_advise(f, "or, for QoS 1, set resend_interval on its listener, "
                          "and then let it reconnect");
    }
    /* A clean session would lose them, and skipped ones would fill the window
     * of the next connection. */
    if (info.durable && is_full) {
        finding_advise(f, "to send these again, make it reconnect");
        finding_command(f, "avocetctl clients kick %s", SHELL_WORD(id));
    }
    finding_caused_by(f, ALARM_CONSUMER_SILENT, id);
}

static void scan_run(void *owner, struct job *j)
{
    struct scan *scan = (struct scan *)j;
    const struct session_host *host = worker_sessions(owner);
    session_host_each_silent(host, scan->limit_ms, report_member,
                             &scan->members);
    for (unsigned i = 0; i < CLIENTS_PER_SCAN; i++) {
        uint64_t conn = 0;
        struct session *s = u64map_next(&host->by_conn, &scan->cursor, &conn);
        if (s == NULL) {
            scan->cursor = 0;
            break;
        }
        check_subscriber(scan, s);
    }
}

static void scan_done(struct request *q, struct job *j)
{
    struct scan *scan = (struct scan *)j;
    struct silence_worker *w = scan->worker;
    findings_move(&w->members, &scan->members);
    findings_copy(&w->round, &scan->subscribers);
    if (scan->cursor == 0) {
        findings_move(&w->subscribers, &w->round);
    }
    w->cursor = scan->cursor;
    w->scanning = false;
}

static void scan_drop(struct job *j)
{
    struct scan *scan = (struct scan *)j;
    findings_close(&scan->members);
    findings_close(&scan->subscribers);
}

void silence_check(struct silence *s, struct http *h, struct findings *out)
{
    if (h->alarm_options.silence_s == 0) {
        return;
    }
    if (s->workers == NULL) {
        s->count = broker_worker_count(h->broker);
        s->workers = mem_zalloc(s->count, sizeof *s->workers);
    }
    for (unsigned i = 0; i < s->count; i++) {
        struct silence_worker *w = &s->workers[i];
        findings_copy(out, &w->members);
        findings_copy(out, &w->subscribers);
        if (!w->scanning) {
            struct scan *scan = mem_zalloc(1, sizeof *scan);
            scan->job.drop = scan_drop;
            scan->worker = w;
            scan->limit_ms = h->alarm_options.silence_s * UINT64_C(1000);
            scan->cursor = w->cursor;
            w->scanning = true;
            job_worker(h, NULL, i, &scan->job, scan_run, scan_done);
        }
    }
}

void silence_close(struct silence *s)
{
    for (unsigned i = 0; i < s->count; i++) {
        findings_close(&s->workers[i].members);
        findings_close(&s->workers[i].subscribers);
        findings_close(&s->workers[i].round);
    }
    mem_free(s->workers);
}
