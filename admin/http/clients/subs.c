#include "admin/http/clients/subs.h"

#include "admin/http/core/context.h"
#include "admin/http/core/node_names.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/mqtt/topic.h"
#include "broker/net/worker.h"
#include "broker/route/router.h"

/* Sessions of a worker per turn. */
#define WORKER_SLICE 500u
/* Sessions that a turn passes over without reading their subscriptions. */
#define SEEK_SLICE 10000u
/* A slice also ends when its rows have this size. */
#define SLICE_BYTES (1u << 20)

/* ---- one row */

void sub_put(struct buf *out, const struct sub *s)
{
    buf_add_blob(out, s->client_id);
    buf_add_blob(out, s->topic);
    buf_add_uvarint(out, s->node);
    buf_add_u8(out, s->qos);
    buf_add_u8(out, s->retain_handling);
    buf_add_u8(out, s->no_local);
    buf_add_u8(out, s->retain_as_published);
    buf_add_u8(out, s->durable);
}

bool sub_next(struct reader *r, struct sub *out)
{
    if (reader_left(r) == 0) {
        return false;
    }
    out->client_id = reader_blob(r);
    out->topic = reader_blob(r);
    out->node = reader_uvarint(r);
    out->qos = reader_u8(r);
    out->retain_handling = reader_u8(r);
    out->no_local = reader_u8(r) != 0;
    out->retain_as_published = reader_u8(r) != 0;
    out->durable = reader_u8(r) != 0;
    return !r->failed;
}

json_t *sub_json(struct http *h, const struct sub *s)
{
    json_t *o = json_object();
    json_object_set_new(
        o, "node", s->node == 0 ? json_null() : node_name_json(h, s->node));
    json_object_set_new(o, "topic", json_bytes(s->topic));
    json_object_set_new(o, "clientid", json_bytes(s->client_id));
    json_object_set_new(o, "qos", json_uint(s->qos));
    json_object_set_new(o, "nl", json_uint(s->no_local));
    json_object_set_new(o, "rap", json_uint(s->retain_as_published));
    json_object_set_new(o, "rh", json_uint(s->retain_handling));
    json_object_set_new(o, "durable", json_boolean(s->durable));
    return o;
}

static uint8_t small(const json_t *o, const char *name)
{
    return (uint8_t)json_integer_value(json_object_get(o, name));
}

void sub_of_json(struct http *h, const json_t *o, struct sub *out)
{
    struct bytes node = json_get_bytes(o, "node");
    *out = (struct sub){
        .client_id = json_get_bytes(o, "clientid"),
        .topic = json_get_bytes(o, "topic"),
        .node = node.p == NULL ? 0 : node_by_name(h, node),
        .qos = small(o, "qos"),
        .retain_handling = small(o, "rh"),
        .no_local = small(o, "nl") != 0,
        .retain_as_published = small(o, "rap") != 0,
        .durable = json_is_true(json_object_get(o, "durable")),
    };
}

/* ---- filters */

const char *sub_filter_parse(struct sub_filter *out, struct http *h,
                             const struct query *q)
{
    struct bytes qos = query_get(q, "qos");
    struct bytes durable = query_get(q, "durable");
    struct bytes node = query_get(q, "node");
    *out = (struct sub_filter){
        .topic = query_get(q, "topic"),
        .match_topic = query_get(q, "match_topic"),
        .share_group = query_get(q, "share_group"),
    };
    if (qos.p != NULL) {
        if (qos.len != 1 || qos.p[0] < '0' || qos.p[0] > '2') {
            return "qos must be 0, 1 or 2";
        }
        out->by_qos = true;
        out->qos = (uint8_t)(qos.p[0] - '0');
    }
    if (durable.p != NULL) {
        out->by_durable = true;
        out->durable = bytes_equal_str(durable, "true");
        if (!out->durable && !bytes_equal_str(durable, "false")) {
            return "durable must be true or false";
        }
    }
    if (node.p != NULL) {
        out->by_node = true;
        out->nodes = nodes_by_name(h, node);
    }
    return NULL;
}

static bool reads_topics(const struct sub_filter *f)
{
    return f->topic.p != NULL || f->match_topic.p != NULL ||
           f->share_group.p != NULL;
}

bool sub_filter_any(const struct sub_filter *f)
{
    return f->by_qos || f->by_durable || f->by_node || reads_topics(f);
}

static bool topics_fit(const struct sub_filter *f, const struct sub *s)
{
    struct topic_filter t;
    bool has_topic = f->topic.p == NULL || bytes_equal(f->topic, s->topic);
    if (f->share_group.p == NULL && (!has_topic || f->match_topic.p == NULL)) {
        return has_topic;
    }
    /* Beside share_group, EMQX expects the topic without the group's prefix. */
    if (topic_filter_parse(&t, s->topic) != 0 ||
        (!has_topic && !bytes_equal(f->topic, t.filter))) {
        return false;
    }
    if (f->share_group.p != NULL && !bytes_equal(f->share_group, t.group)) {
        return false;
    }
    return f->match_topic.p == NULL ||
           topic_matches(f->match_topic, t.filter) ||
           topic_matches(t.filter, f->match_topic);
}

bool sub_filter_fits(const struct sub_filter *f, const struct sub *s)
{
    if ((f->by_qos && f->qos != s->qos) ||
        (f->by_durable && f->durable != s->durable)) {
        return false;
    }
    if (f->by_node && (f->nodes & CLUSTER_NODE_BIT(s->node)) == 0) {
        return false;
    }
    return topics_fit(f, s);
}

bool sub_window_offer(struct sub_window *w)
{
    w->matched++;
    if (w->matched > w->skip + w->limit) {
        w->hasnext = true;
        return false;
    }
    return w->matched > w->skip;
}

/* ---- what a scan need not visit */

static uint64_t rows_before_page(const struct sub_window *w)
{
    return saturating_sub(w->skip, w->matched);
}

static void window_count_to(struct sub_window *w, uint64_t matched)
{
    w->matched = max_u64(w->matched, matched);
    w->hasnext |= w->matched > w->skip + w->limit;
}

static bool scan_is_over(const struct sub_scan *scan)
{
    return scan->window.hasnext &&
           (scan->is_counted || !scan->window.count_all);
}

/* Sums up the numbers by `durable` and QoS that the filter selects. */
static uint64_t count_matches(const struct sub_scan *scan,
                              uint64_t counts[2][3])
{
    uint64_t sum = 0;
    for (uint8_t i = 0; i < 2 * 3; i++) {
        const struct sub s = {
            .durable = i >= 3, .qos = i % 3, .node = scan->self};
        if (sub_filter_fits(&scan->filter, &s)) {
            sum += counts[s.durable][s.qos];
        }
    }
    return sum;
}

/* Call it before and after each slice, with the number of all the scan's
 * matches. True if it has ended the scan, because no further row is needed. */
static bool end_by_count(struct sub_scan *scan, uint64_t count)
{
    struct sub_window *w = &scan->window;
    bool misses_page = count <= rows_before_page(w) ||
                       w->matched >= w->skip + w->limit;
    if (!scan->is_counted ||
        !(w->hasnext || (misses_page && !scan->has_begun))) {
        return false;
    }
    window_count_to(w, scan->earlier + count);
    scan->end = true;
    return true;
}

/* Does the filter select all subscriptions of this session? */
static bool selects_all(const struct sub_filter *f,
                        const struct machine_session *s)
{
    const struct sub any = {.node = s->node, .durable = s->durable};
    return !f->by_qos && !reads_topics(f) && sub_filter_fits(f, &any);
}

/* Counts those of the next `count` matches that precede the page, and returns
 * their number. */
static uint64_t pass_to_page(struct sub_window *w, uint64_t count)
{
    uint64_t passed = min_u64(count, rows_before_page(w));
    w->matched += passed;
    return passed;
}

/* ---- in the machine: on the cluster thread */

static struct sub of_machine(const struct machine_session *s,
                             const struct machine_subscription *sub)
{
    return (struct sub){
        .client_id = s->client_id,
        .topic = sub->full,
        .node = s->node,
        .qos = sub->qos,
        .retain_handling = sub->retain_handling,
        .no_local = sub->no_local,
        .retain_as_published = sub->retain_as_published,
        .durable = s->durable,
    };
}

struct slice {
    struct sub_scan *scan;
    struct machine *machine;
    const struct machine_session *session;
    unsigned budget;
};

static bool spent(struct slice *slice)
{
    if (slice->scan->rows.len >= SLICE_BYTES) {
        slice->budget = 0;
    }
    if (slice->budget == 0 || scan_is_over(slice->scan)) {
        return true;
    }
    slice->budget--;
    return false;
}

static bool look_at_subscription(void *ctx,
                                 const struct machine_subscription *sub)
{
    struct slice *slice = ctx;
    struct sub_scan *scan = slice->scan;
    if (spent(slice)) {
        return false;
    }
    scan->inside++;
    struct sub s = of_machine(slice->session, sub);
    if (scan->window.topics_only && s.node != 0) {
        s.client_id.len = 0; /* only offline sessions are listed by name */
    }
    if (sub_filter_fits(&scan->filter, &s) && sub_window_offer(&scan->window)) {
        sub_put(&scan->rows, &s);
    }
    return true;
}

static bool look_at_session(void *ctx, const struct machine_session *s)
{
    struct slice *slice = ctx;
    struct sub_scan *scan = slice->scan;
    if (spent(slice)) {
        scan->end = scan_is_over(scan);
        return false;
    }
    if (scan->inside_of != s->id) {
        scan->inside_of = s->id; /* the one before has ended meanwhile */
        scan->inside = 0;
    }
    slice->session = s;
    if (selects_all(&scan->filter, s)) {
        scan->inside += pass_to_page(
            &scan->window, saturating_sub(s->subscriptions, scan->inside));
    }
    if (scan->inside < s->subscriptions) {
        machine_subscriptions_list_from(slice->machine, s->id, scan->inside,
                                        look_at_subscription, slice);
    }
    if (slice->budget == 0) {
        scan->end = false; /* perhaps not through with this session */
        return false;
    }
    scan->after = s->id;
    scan->inside = 0;
    return true;
}

static void seek_page(struct sub_scan *scan, struct machine *m)
{
    struct sub_window *w = &scan->window;
    if (sub_filter_any(&scan->filter) || rows_before_page(w) == 0) {
        return;
    }
    uint64_t after = 0;
    uint64_t rank = machine_subscriptions_seek(m, w->skip, SEEK_SLICE, &after);
    if (rank > w->matched) {
        w->matched = rank;
        scan->after = after;
        scan->inside = 0;
    }
}

static void machine_run(void *owner, struct job *j)
{
    struct sub_scan *scan = (struct sub_scan *)j;
    struct slice slice = {
        .scan = scan, .machine = replica_machine(owner), .budget = HTTP_SLICE};
    uint64_t counts[2][3];
    scan->is_counted = machine_subscriptions_count(slice.machine, counts) &&
                       !scan->filter.by_node && !reads_topics(&scan->filter);
    uint64_t count = scan->is_counted ? count_matches(scan, counts) : 0;
    if (end_by_count(scan, count)) {
        return;
    }
    scan->has_begun = true;
    scan->end = true;
    seek_page(scan, slice.machine);
    machine_sessions_list(slice.machine, scan->after, look_at_session, &slice);
    (void)end_by_count(scan, count);
}

static bool collect(void *ctx, const struct machine_subscription *sub)
{
    const struct slice *slice = ctx;
    struct sub_scan *scan = slice->scan;
    struct sub s = of_machine(slice->session, sub);
    if (sub_filter_fits(&scan->filter, &s) && sub_window_offer(&scan->window)) {
        sub_put(&scan->rows, &s);
    }
    return scan->rows.len <= REQUEST_PAGE_BYTES_MAX && !scan_is_over(scan);
}

/* Begins to collect `count` subscriptions, which all match if `all_match`.
 * Returns how many need no visit. */
static uint64_t collect_begin(struct sub_scan *scan, bool all_match,
                              uint64_t count)
{
    scan->is_counted = all_match;
    scan->has_begun = true;
    scan->earlier = scan->window.matched;
    return all_match ? pass_to_page(&scan->window, count) : 0;
}

void sub_collect(struct sub_scan *scan, struct machine *m,
                 const struct machine_session *s)
{
    struct slice slice = {.scan = scan, .machine = m, .session = s};
    uint64_t skip =
        collect_begin(scan, selects_all(&scan->filter, s), s->subscriptions);
    machine_subscriptions_list_from(m, s->id, skip, collect, &slice);
    (void)end_by_count(scan, s->subscriptions);
}

/* ---- in a worker */
struct plain {
    struct sub_scan *scan;
    struct bytes client_id;
};

static bool look_at_plain(void *ctx, const struct exchange_filter *f)
{
    const struct plain *p = ctx;
    struct topic_filter t;
    if (p->scan->rows.len > REQUEST_PAGE_BYTES_MAX || scan_is_over(p->scan)) {
        return false;
    }
    if (topic_filter_parse(&t, f->full) != 0 || topic_filter_joins(&t)) {
        return true; /* members and readers of streams are in the machine */
    }
    struct sub s = {
        .client_id = p->client_id,
        .topic = f->full,
        .node = p->scan->self,
        .qos = f->qos,
        .retain_handling = f->retain_handling,
        .no_local = f->no_local,
        .retain_as_published = f->retain_as_published,
    };
    struct sub_window *w = &p->scan->window;
    if (!sub_filter_fits(&p->scan->filter, &s) || !sub_window_offer(w)) {
        return true;
    }
    sub_put(&p->scan->rows, &s);
    w->bytes += s.topic.len + s.client_id.len;
    if (w->bytes_max != 0 && w->bytes > w->bytes_max) {
        w->limit = w->matched - w->skip; /* the next one lies behind it */
    }
    return true;
}

static void visit_sessions(struct sub_scan *scan,
                           const struct session_host *host)
{
    unsigned budget = WORKER_SLICE;
    while (budget-- > 0 && scan->rows.len < SLICE_BYTES &&
           !scan_is_over(scan)) {
        struct session_info info;
        uint64_t conn;
        const struct session *s =
            u64map_next(&host->by_conn, &scan->cursor, &conn);
        if (s == NULL) {
            scan->end = true;
            return;
        }
        session_info(s, &info);
        struct plain p = {.scan = scan, .client_id = info.client_id};
        if (scan->window.topics_only) {
            p.client_id.len = 0;
        }
        if (info.connected && !info.durable) {
            session_subscriptions(s, 0, look_at_plain, &p);
        }
    }
    scan->end = scan_is_over(scan);
}

static void worker_run(void *owner, struct job *j)
{
    struct sub_scan *scan = (struct sub_scan *)j;
    const struct session_host *host = worker_sessions(owner);
    uint64_t counts[2][3] = {0};
    for (uint8_t qos = 0; qos < 3; qos++) {
        counts[false][qos] = router_transients_at(host->router, qos);
    }
    scan->is_counted = !reads_topics(&scan->filter);
    uint64_t count = scan->is_counted ? count_matches(scan, counts) : 0;
    if (!end_by_count(scan, count)) {
        scan->has_begun = true;
        visit_sessions(scan, host);
        (void)end_by_count(scan, count);
    }
}

void sub_collect_plain(struct sub_scan *scan, const struct session *s,
                       const struct machine_session *row)
{
    struct session_info info;
    session_info(s, &info);
    struct plain p = {.scan = scan, .client_id = info.client_id};
    /* The worker's list also has the subscriptions that are in the machine. */
    bool all_match = row->subscriptions == 0 && selects_all(&scan->filter, row);
    uint64_t skip = collect_begin(scan, all_match, info.subscriptions);
    session_subscriptions(s, skip, look_at_plain, &p);
    (void)end_by_count(scan, info.subscriptions);
}

/* ---- starting them */

static void scan_drop(struct job *j)
{
    buf_close(&((struct sub_scan *)j)->rows);
}

static struct sub_scan *scan_create(struct request *q,
                                    const struct sub_filter *f,
                                    const struct sub_window *w)
{
    struct sub_scan *s = mem_zalloc(1, sizeof *s);
    s->filter = *f;
    s->window = *w;
    s->earlier = w->matched;
    s->self = http_self(q->http);
    s->job.drop = scan_drop;
    return s;
}

void sub_scan_machine(struct request *q, const struct sub_filter *f,
                      const struct sub_window *w, job_done_fn *done)
{
    struct sub_scan *s = scan_create(q, f, w);
    job_cluster(q->http, q, &s->job, machine_run, done);
}

void sub_scan_worker(struct request *q, unsigned worker,
                     const struct sub_filter *f, const struct sub_window *w,
                     job_done_fn *done)
{
    struct sub_scan *s = scan_create(q, f, w);
    s->worker = worker;
    job_worker(q->http, q, worker, &s->job, worker_run, done);
}

void sub_scan_again(struct sub_scan *s)
{
    buf_clear(&s->rows);
    if (s->job.run == machine_run) {
        job_cluster_again(&s->job);
    } else {
        job_worker_again(&s->job, s->worker);
    }
}
