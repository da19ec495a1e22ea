/* Shared groups that keep messages, for Prometheus. Labels cost its memory: the
 * sinks' groups, the declared groups and the GROUPS_SHOWN oldest others have
 * their own, and the rest one together. */
#include "admin/http/monitoring/prometheus_groups.h"
#include "admin/http/core/context.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/messages/group_walk.h"

#include "base/mem.h"
#include "base/text.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/sinks.h"

#include <stdio.h>

#define GROUPS_SHOWN 100u
/* Under a policy for many groups, clients can create declared ones. Beyond this
 * number, they take the places of GROUPS_SHOWN. */
#define DECLARED_SHOWN 10000u
/* So do those with a longer subscription, which every series repeats. */
#define DECLARED_NAME_MAX 256u

struct sampled_group {
    struct bytes subscription; /* escaped as a label's value */
    uint64_t depth, bytes, consumers, inflight, unfinished, retrying, paused;
    uint64_t oldest_ms; /* when it was published; then its age in seconds */
    uint64_t delivered, redelivered, retried, dropped, dead_letters;
};

struct groups_job {
    struct group_walk walk;
    struct ranking shown;
    struct buf rows;
    size_t declared;      /* in `rows`, without sinks */
    struct sampled_group others;
    bool more;          /* than GROUPS_SHOWN */
    struct buf letters; /* subscription, count */
    uint64_t declared_lists, letter_lists, other_letters;
};

static void groups_drop(struct job *j)
{
    buf_close(&((struct groups_job *)j)->rows);
    buf_close(&((struct groups_job *)j)->letters);
}

static struct sampled_group sample(const struct group_row *row)
{
    struct sampled_group s = {.depth = row->waiting,
                              .bytes = row->bytes,
                              .consumers = row->online,
                              .inflight = row->inflight,
                              .unfinished = row->waiting + row->inflight,
                              .retrying = row->retrying,
                              .paused = row->policy.paused,
                              .oldest_ms = row->oldest_ms,
                              .delivered = row->counts.delivered,
                              .redelivered = row->counts.redelivered,
                              .retried = row->counts.retried,
                              .dead_letters = row->counts.dead_letters};
    for (unsigned i = 0; i < GROUP_LOSSES; i++) {
        s.dropped += row->counts.dropped[i];
    }
    return s;
}

static void add(struct sampled_group *sum, const struct group *g)
{
    uint64_t oldest = group_oldest_ms(g);
    if (oldest != 0 && (sum->oldest_ms == 0 || oldest < sum->oldest_ms)) {
        sum->oldest_ms = oldest;
    }
    sum->depth += group_depth(g);
    sum->bytes += group_waiting_bytes(g);
    sum->consumers += g->online;
    sum->inflight += group_inflight(g);
    sum->unfinished += group_depth(g) + group_inflight(g);
    sum->retrying += group_backoff_count(g);
    sum->paused += g->policy.paused;
    sum->delivered += g->counts.delivered;
    sum->redelivered += g->counts.redelivered;
    sum->retried += g->counts.retried;
    sum->dead_letters += g->counts.dead_letters;
    for (unsigned i = 0; i < GROUP_LOSSES; i++) {
        sum->dropped += g->counts.dropped[i];
    }
}

#define ESCAPE_SIZE (sizeof "\\\\x00")

/* Returns how a label shows the first character of `text`, which has *len
 * bytes. The result can point into `text` or `escape`. */
static struct bytes label_character(struct bytes text, char escape[ESCAPE_SIZE],
                                    size_t *len)
{
    size_t printable = text_printable(text.p, text.len);
    *len = printable > 0 ? printable : 1;
    switch (text.p[0]) {
    case '\n':
        return bytes_str("\\n");
    case '"':
        return bytes_str("\\\"");
    case '\\':
        return bytes_str("\\\\");
    default:
        break;
    }
    if (printable > 0) {
        return bytes_of(text.p, printable);
    }
    (void)snprintf(escape, ESCAPE_SIZE, "\\\\x%02x", text.p[0]);
    return bytes_str(escape);
}

size_t prometheus_label_len(struct bytes text)
{
    if (text.len > PROMETHEUS_NAME_MAX) {
        return text.len;
    }
    size_t total = 0;
    for (size_t i = 0, len = 0; i < text.len; i += len) {
        char escape[ESCAPE_SIZE];
        struct bytes rest = bytes_of(text.p + i, text.len - i);
        total += label_character(rest, escape, &len).len;
    }
    return total;
}

static size_t subscription_len(const struct group *g)
{
    size_t prefix = bytes_equal_str(g->name, "$queue") ? 0 : strlen("$share/");
    return prefix + prometheus_label_len(g->name) + 1 +
           prometheus_label_len(g->filter);
}

static bool has_reserved_series(const struct group *g)
{
    return g->policy.declared && subscription_len(g) <= DECLARED_NAME_MAX;
}

static void visit_letters(struct group_walk *w, const struct lane *lane)
{
    struct groups_job *job = (struct groups_job *)w;
    const struct group *g =
        groups_named(machine_groups(w->machine), buf_bytes(&lane->name));
    if ((g != NULL && has_reserved_series(g) &&
         job->declared_lists++ < DECLARED_SHOWN) ||
        (prometheus_label_len(buf_bytes(&lane->name)) <= PROMETHEUS_NAME_MAX &&
         job->letter_lists++ < GROUPS_SHOWN)) {
        buf_add_blob(&job->letters, buf_bytes(&lane->name));
        buf_add_u64(&job->letters, lane->count);
    } else {
        job->other_letters += lane->count;
    }
}

static void visit(struct group_walk *w, struct group *g)
{
    struct groups_job *job = (struct groups_job *)w;
    uint64_t id = g->row.key;
    uint64_t other = 0;
    if (g->durable && sink_owns_group(w->machine, g->name, g->filter)) {
        group_row_put(&job->rows, g);
    } else if (!g->durable || g->policy.stream) {
        return;
    } else if (has_reserved_series(g) && job->declared < DECLARED_SHOWN) {
        group_row_put(&job->rows, g);
        job->declared++;
    } else if (subscription_len(g) > PROMETHEUS_NAME_MAX) {
        other = id;
    } else {
        other = ranking_add(&job->shown, GROUPS_SHOWN, id, group_precedence(g));
    }
    const struct group *unlabelled =
        other == 0 ? NULL : groups_get(machine_groups(w->machine), other);
    if (unlabelled != NULL) {
        add(&job->others, unlabelled);
        job->more = true;
    }
}

static void finish(void *owner, struct job *j)
{
    struct groups_job *job = (struct groups_job *)j;
    group_walk_put_rows(&job->walk, &job->shown, &job->rows);
    buf_add_blob(&job->letters, bytes_str("other"));
    buf_add_u64(&job->letters, job->other_letters);
}

/* ---- as text */

void prometheus_label(struct buf *out, struct bytes text)
{
    for (size_t i = 0, len = 0; i < text.len; i += len) {
        char escape[ESCAPE_SIZE];
        struct bytes rest = bytes_of(text.p + i, text.len - i);
        struct bytes shown = label_character(rest, escape, &len);
        buf_add(out, shown.p, shown.len);
    }
}

static const struct series {
    const char *name, *type;
    size_t at;
    const char *help;
} all_series[] = {
    {"shared_group_depth", "gauge", offsetof(struct sampled_group, depth),
     "Messages waiting for a consumer; an upper bound if the queue filters a "
     "stream."},
    {"shared_group_bytes", "gauge", offsetof(struct sampled_group, bytes),
     "Size of the messages waiting for a consumer."},
    {"shared_group_oldest_age_seconds", "gauge",
     offsetof(struct sampled_group, oldest_ms),
     "Age of the oldest message that waits or that a consumer holds."},
    {"shared_group_consumers", "gauge",
     offsetof(struct sampled_group, consumers), "Consumers that are online."},
    {"shared_group_inflight", "gauge", offsetof(struct sampled_group, inflight),
     "Messages assigned to a consumer and not yet acknowledged."},
    {"shared_group_unfinished", "gauge",
     offsetof(struct sampled_group, unfinished),
     "Messages that wait or that a consumer holds; an upper bound if the queue "
     "filters a stream."},
    {"shared_group_retrying", "gauge", offsetof(struct sampled_group, retrying),
     "Waiting messages that are in a back-off."},
    {"shared_group_paused", "gauge", offsetof(struct sampled_group, paused),
     "1 while the queue is paused."},
    {"shared_group_delivered", "counter",
     offsetof(struct sampled_group, delivered),
     "Messages assigned to a consumer."},
    {"shared_group_redelivered", "counter",
     offsetof(struct sampled_group, redelivered),
     "Messages assigned to a consumer again."},
    {"shared_group_retried", "counter", offsetof(struct sampled_group, retried),
     "Messages scheduled for a retry with back-off."},
    {"shared_group_dropped", "counter", offsetof(struct sampled_group, dropped),
     "Messages discarded."},
    {"shared_group_dead_letters", "counter",
     offsetof(struct sampled_group, dead_letters),
     "Messages that became dead letters."},
};

static void put_series(struct buf *out, const struct sampled_group *v, size_t n,
                       const struct series *series)
{
    prometheus_describe(out, series->type, series->name, series->help);
    for (size_t i = 0; i < n; i++) {
        uint64_t value;
        memcpy(&value, (const char *)&v[i] + series->at, sizeof value);
        buf_printf(out, "avocet_%s{subscription=\"", series->name);
        buf_add(out, v[i].subscription.p, v[i].subscription.len);
        buf_printf(out, "\"} %llu\n", (unsigned long long)value);
    }
}

static void put_all(struct buf *out, const struct sampled_group *v, size_t n)
{
    for (size_t i = 0; n > 0 && i < sizeof all_series / sizeof *all_series;
         i++) {
        put_series(out, v, n, &all_series[i]);
    }
}

static void put_letters(struct buf *out, struct bytes letters)
{
    struct reader r = reader_of(letters);
    prometheus_describe(out, "gauge", "dead_letters_stored",
                        "Stored dead letters per queue; $delayed has the "
                        "unmatched delayed messages.");
    while (reader_left(&r) > 0) {
        buf_add_str(out, "avocet_dead_letters_stored{subscription=\"");
        prometheus_label(out, reader_blob(&r));
        buf_printf(out, "\"} %llu\n", (unsigned long long)reader_u64(&r));
    }
}

static void age(struct sampled_group *s, uint64_t now_ms)
{
    bool old = s->oldest_ms != 0 && now_ms > s->oldest_ms;
    s->oldest_ms = old ? (now_ms - s->oldest_ms) / 1000 : 0;
}

static void done(struct request *q, struct job *j)
{
    const struct groups_job *job = (struct groups_job *)j;
    struct sampled_group *v = NULL;
    size_t capacity = 0;
    struct buf names = {0};
    struct buf name = {0};
    struct reader r = reader_of(buf_bytes(&job->rows));
    struct group_row row;
    size_t n = 0;
    for (; group_row_next(&r, &row); n++) {
        size_t from = names.len;
        v = mem_grow(v, &capacity, n + 1, sizeof *v);
        v[n] = sample(&row);
        buf_clear(&name);
        group_row_subscription(&name, &row);
        prometheus_label(&names, buf_bytes(&name));
        v[n].subscription.len = names.len - from;
    }
    for (size_t i = 0, from = 0; i < n; from += v[i++].subscription.len) {
        v[i].subscription.p = names.data + from;
    }
    if (job->more) {
        v = mem_grow(v, &capacity, n + 1, sizeof *v);
        v[n] = job->others;
        v[n++].subscription = bytes_str("other");
    }
    for (size_t i = 0; i < n; i++) {
        age(&v[i], job->walk.now_ms);
    }
    struct buf *out = q->state;
    put_all(out, v, n);
    put_letters(out, buf_bytes(&job->letters));
    buf_close(&names);
    buf_close(&name);
    mem_free(v);
    q->next(q);
}

void prometheus_groups(struct request *q, void (*then)(struct request *q))
{
    static const struct group_walk_steps steps = {.visit = visit,
                                                  .visit_letters =
                                                      visit_letters,
                                                  .finish = finish,
                                                  .done = done,
                                                  .drop = groups_drop};
    struct groups_job *job = mem_zalloc(1, sizeof *job);
    q->next = then;
    group_walk_start(q->http, q, &job->walk, &steps);
}
