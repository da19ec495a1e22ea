/* GET /subscriptions, /topics, /clients/{clientid}/subscriptions: the machine
 * first, then the workers of each node by id. The order is the same on every
 * node, because a proxy may ask another one for each page. */
#include "admin/http/clients/handlers.h"
#include "admin/http/clients/sessions.h"
#include "admin/http/clients/subs.h"
#include "admin/http/core/context.h"
#include "admin/http/core/counting.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"
#include "broker/net/worker.h"

/* Rows asked of another node at once. */
#define ASK_ROWS 5000u
/* Of texts in an answer to another node, which holds 16 MiB: JSON may make six
 * bytes of one. */
#define LOCAL_BYTES_MAX (2u << 20)
/* /topics visits every topic that matches, to count it. */
#define TOPICS_MAX       200000u
#define TOPICS_BYTES_MAX (64u << 20)

/* ---- the walk over all places */
struct walk {
    struct sub_filter filter;
    struct sub_window window;
    json_t *rows;
    size_t bytes; /* of those, about */
    bool local; /* the workers of this node alone: another node asks */
    /* Local: a row omits its client id if the previous row has the same. */
    bool ids_once;
    struct bytes last_id; /* points into rows */
    bool topics;
    struct u64map seen; /* topics: their keyed hashes */
    size_t seen_bytes;
    bool overflowed; /* a worker's slice could not hold all its rows */
    struct page page;
    unsigned worker;
    uint64_t peers; /* still to be asked, bits */
    uint64_t asked, asked_rows, asked_total;
    bool asked_on; /* a further part of the same node's rows */
};

static void walk_close(void *state)
{
    struct walk *w = state;
    json_decref(w->rows);
    u64map_close(&w->seen);
}

static void walk_workers(struct request *q);
static void walk_peers(struct request *q);

/* A topic counts once per node, or per offline session. The walk meets each
 * subscription of a session once, so only those of nodes are remembered. */
static bool is_new_topic(struct walk *w, const struct sub *s)
{
    if (s->node == 0) {
        return true;
    }
    uint64_t key = hash_bytes(s->topic.p, s->topic.len) + s->node;
    return u64map_put(&w->seen, key, w) == NULL;
}

static void take_topic(struct request *q, struct walk *w, const struct sub *s)
{
    if (!is_new_topic(w, s)) {
        return;
    }
    size_t bytes = s->topic.len + (s->node == 0 ? s->client_id.len : 0);
    w->seen_bytes += bytes;
    if (sub_window_offer(&w->window)) {
        json_t *row = json_object();
        json_object_set_new(row, "topic", json_bytes(s->topic));
        if (s->node == 0) {
            json_object_set_new(row, "session", json_bytes(s->client_id));
        } else {
            json_object_set_new(row, "node", node_name_json(q->http, s->node));
        }
        w->bytes += bytes;
        json_array_append_new(w->rows, row);
    }
}

static void add_row(struct request *q, struct walk *w, struct sub s)
{
    bool repeated = w->ids_once && json_array_size(w->rows) > 0 &&
                    bytes_equal(s.client_id, w->last_id);
    if (repeated) {
        s.client_id.len = 0;
    }
    json_t *row = sub_json(q->http, &s);
    if (repeated) {
        json_object_del(row, "clientid");
    } else {
        w->last_id = json_get_bytes(row, "clientid");
    }
    json_array_append_new(w->rows, row);
}

static void take_rows(struct request *q, const struct sub_scan *scan)
{
    struct walk *w = q->state;
    struct reader r = reader_of(buf_bytes(&scan->rows));
    struct sub s;
    while (sub_next(&r, &s)) {
        if (w->topics) {
            take_topic(q, w, &s);
        } else {
            add_row(q, w, s);
        }
    }
    w->overflowed |= scan->rows.len > REQUEST_PAGE_BYTES_MAX;
    if (!w->topics) {
        w->bytes += scan->rows.len;
        w->window = scan->window;
    }
}

static bool too_many(const struct walk *w)
{
    return w->topics && (w->window.matched > TOPICS_MAX ||
                         w->seen_bytes > TOPICS_BYTES_MAX || w->overflowed);
}

static void finish(struct request *q)
{
    struct walk *w = q->state;
    if (w->local) {
        json_t *o = json_object();
        json_object_set(o, "rows", w->rows);
        json_object_set_new(o, "matched", json_uint(w->window.matched));
        json_object_set_new(o, "hasnext", json_boolean(w->window.hasnext));
        request_reply(q, 200, o);
        return;
    }
    if (!request_page_fits(q, w->bytes)) {
        return;
    }
    if (too_many(w)) {
        request_error(q, 400, "EXCEED_LIMIT",
                      "more than %u topics match, or they exceed %u MiB (%u "
                      "MiB of one client); narrow the list with ?topic= or "
                      "?node=",
                      TOPICS_MAX, TOPICS_BYTES_MAX >> 20,
                      REQUEST_PAGE_BYTES_MAX >> 20);
        return;
    }
    if (w->topics && q->parameters.count > 0) {
        if (json_array_size(w->rows) == 0) {
            request_error(q, 404, "TOPIC_NOT_FOUND",
                          "no subscription to \"%s\"", PARAMETER_TEXT(q, 0));
        } else {
            list_reply_json(q, json_incref(w->rows));
        }
        return;
    }
    uint64_t count =
        w->window.count_all ? w->window.matched : PAGE_COUNT_UNKNOWN;
    list_reply_json(q, page_render(&w->page, json_incref(w->rows), count,
                                   w->window.hasnext));
}

/* Topics are windowed here, when those seen before are known. */
static struct sub_window scan_window(const struct walk *w)
{
    struct sub_window all = {.limit = UINT64_MAX, .topics_only = true};
    return w->topics ? all : w->window;
}

static bool is_over(const struct walk *w)
{
    return sub_window_over(&w->window) || too_many(w) ||
           (!w->local && w->bytes > REQUEST_PAGE_BYTES_MAX);
}

static void scanned_worker(struct request *q, struct job *j)
{
    struct sub_scan *scan = (struct sub_scan *)j;
    struct walk *w = q->state;
    take_rows(q, scan);
    if (is_over(w)) {
        finish(q);
    } else if (!scan->end) {
        sub_scan_again(scan);
    } else if (++w->worker < broker_worker_count(q->http->broker)) {
        walk_workers(q);
    } else {
        walk_peers(q); /* a local walk has none, and finishes */
    }
}

static void walk_workers(struct request *q)
{
    struct walk *w = q->state;
    struct sub_window window = scan_window(w);
    sub_scan_worker(q, w->worker, &w->filter, &window, scanned_worker);
}

static void scanned_machine(struct request *q, struct job *j)
{
    struct sub_scan *scan = (struct sub_scan *)j;
    struct walk *w = q->state;
    take_rows(q, scan);
    if (is_over(w)) {
        finish(q);
    } else if (!scan->end) {
        sub_scan_again(scan);
    } else {
        w->peers = peers_live(q->http) | CLUSTER_NODE_BIT(http_self(q->http));
        walk_peers(q);
    }
}

/* ---- other nodes */

static uint64_t left_to_skip(const struct walk *w)
{
    return w->window.matched < w->window.skip
               ? w->window.skip - w->window.matched
               : 0;
}

/* Rows that the window still has room for. */
static uint64_t room(const struct walk *w)
{
    uint64_t end = w->window.skip + w->window.limit;
    uint64_t from =
        w->window.matched > w->window.skip ? w->window.matched : w->window.skip;
    return from < end ? end - from : 0;
}

static void add_text(struct buf *path, const char *name, struct bytes value)
{
    if (value.p != NULL) {
        buf_printf(path, "&%s=", name);
        text_encode(path, value);
    }
}

static void add_filter(struct buf *path, const struct query *query)
{
    static const char *const names[] = {"qos", "durable", "topic",
                                        "match_topic", "share_group"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        add_text(path, names[i], query_get(query, names[i]));
    }
}

static void ask_path(struct request *q, const struct walk *w, struct buf *path)
{
    uint64_t wanted = w->topics ? ASK_ROWS : room(w) - w->asked_rows;
    uint64_t skip = (w->topics ? 0 : left_to_skip(w)) + w->asked_rows;
    buf_printf(path, "/internal/subscriptions?skip=%llu&limit=%llu",
               (unsigned long long)skip,
               (unsigned long long)(wanted < ASK_ROWS ? wanted : ASK_ROWS));
    if (w->window.count_all && !w->asked_on && !w->topics) {
        buf_add_str(path, "&all=true");
    }
    buf_add_str(path, w->topics ? "&ids=none" : "&ids=once");
    add_filter(path, &q->query);
}

/* Takes the rows of one answer; false when the node has no more of them. */
static bool take_answer(struct request *q, struct walk *w, const json_t *body)
{
    const json_t *rows = json_object_get(body, "rows");
    bool more = json_is_true(json_object_get(body, "hasnext"));
    size_t i;
    json_t *row;
    json_t *client_id = NULL;
    uint64_t matched =
        (uint64_t)json_integer_value(json_object_get(body, "matched"));
    if (matched > w->asked_total) {
        w->asked_total = matched;
    }
    json_array_foreach(rows, i, row)
    {
        struct sub s;
        if (json_object_get(row, "clientid") == NULL) {
            json_object_set(row, "clientid", client_id); /* see ids_once */
        }
        client_id = json_object_get(row, "clientid");
        sub_of_json(q->http, row, &s);
        if (w->topics) {
            take_topic(q, w, &s);
        } else {
            w->bytes += s.client_id.len + s.topic.len;
            json_array_append(w->rows, row);
        }
    }
    w->asked_rows += json_array_size(rows);
    w->asked_on = true;
    return more && json_array_size(rows) > 0;
}

/* The page is complete, and a filtered list may omit its count. */
static bool lacks_only_count(const struct walk *w)
{
    return w->window.hasnext && sub_filter_any(&w->filter);
}

static void told(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    struct walk *w = q->state;
    bool failed = !a->ok || a->status != 200;
    if (failed && lacks_only_count(w)) {
        w->window.count_all = false;
        finish(q);
        return;
    }
    if (failed) {
        char scratch[32];
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "node %s did not respond; retry",
                      node_name(q->http, a->node, scratch));
        return;
    }
    bool more = take_answer(q, w, a->body);
    bool wants = w->topics ? !too_many(w) : room(w) > w->asked_rows;
    if (!more || !wants) {
        /* Through with this node: what it counted, or at least has. */
        if (!w->topics) {
            w->window.matched += w->asked_total;
            w->window.hasnext |=
                w->window.matched > w->window.skip + w->window.limit;
        }
        w->peers &= ~CLUSTER_NODE_BIT(w->asked);
        w->asked = 0;
    }
    walk_peers(q);
}

static void walk_peers(struct request *q)
{
    struct walk *w = q->state;
    struct buf path = {0};
    if (w->asked == 0) {
        w->asked_rows = w->asked_total = 0;
        w->asked_on = false;
        for (uint64_t id = 1; id <= CLUSTER_NODES_MAX && w->asked == 0; id++) {
            bool wanted = !w->filter.by_node ||
                          (w->filter.nodes & CLUSTER_NODE_BIT(id)) != 0;
            if ((w->peers & CLUSTER_NODE_BIT(id)) != 0 && wanted) {
                w->asked = id;
            }
        }
    }
    if (w->asked == 0 || is_over(w)) {
        finish(q);
        return;
    }
    if (w->asked == http_self(q->http)) {
        w->peers &= ~CLUSTER_NODE_BIT(w->asked);
        w->asked = 0;
        walk_workers(q);
        return;
    }
    ask_path(q, w, &path);
    struct ask_what what = {
        .node = w->asked, .method = HTTP_GET, .path = buf_bytes(&path)};
    job_ask(q->http, q, &what, told);
    buf_close(&path);
}

/* ---- GET /subscriptions and /topics */

static struct walk *walk_begin(struct request *q)
{
    struct walk *w = request_state(q, sizeof *w, walk_close);
    w->rows = json_array();
    const char *wrong = sub_filter_parse(&w->filter, q->http, &q->query);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return NULL;
    }
    return w;
}

static void walk_all(struct request *q, bool topics)
{
    struct page page;
    if (!request_page(q, &page)) {
        return;
    }
    struct walk *w = walk_begin(q);
    if (w == NULL) {
        return;
    }
    w->page = page;
    w->topics = topics;
    w->window.skip = page.skip;
    w->window.limit = page.limit;
    w->window.count_all =
        topics
            ? !sub_filter_any(&w->filter)
            : w->filter.match_topic.p == NULL || counting_is_wanted(&q->query);
    struct sub_window window = scan_window(w);
    sub_scan_machine(q, &w->filter, &window, scanned_machine);
}

static void client_subscriptions(struct request *q, struct bytes client_id);

void api_subscriptions_list(struct request *q)
{
    struct bytes client_id = query_get(&q->query, "clientid");
    if (client_id.p != NULL) {
        client_subscriptions(q, client_id);
    } else {
        walk_all(q, false);
    }
}

void api_topics_list(struct request *q)
{
    walk_all(q, true);
}

/* The path says what ?topic= would. */
void api_topics_get(struct request *q)
{
    query_add(&q->query, bytes_str("topic"), request_parameter(q, 0));
    walk_all(q, true);
}

void api_subscriptions_local(struct request *q)
{
    struct walk *w = walk_begin(q);
    if (w == NULL) {
        return;
    }
    struct bytes ids = query_get(&q->query, "ids");
    w->local = true;
    w->ids_once = bytes_equal_str(ids, "once");
    w->window.topics_only = bytes_equal_str(ids, "none");
    w->window.bytes_max = LOCAL_BYTES_MAX;
    w->window.count_all = bytes_equal_str(query_get(&q->query, "all"), "true");
    if (!text_number(query_get(&q->query, "skip"), &w->window.skip) ||
        !text_number(query_get(&q->query, "limit"), &w->window.limit)) {
        request_error(q, 400, "BAD_REQUEST", "skip and limit are required");
        return;
    }
    walk_workers(q);
}

/* ---- of one client: all of them, or for /subscriptions a filtered page */
struct client_subs {
    struct client_job found; /* first; row is the session */
    struct sub_scan scan;    /* not a job of its own */
    struct page page;        /* limit 0: there are no pages */
};

static void client_subs_drop(struct job *j)
{
    struct client_subs *c = (struct client_subs *)j;
    buf_close(&c->found.client_id);
    buf_close(&c->found.row);
    buf_close(&c->scan.rows);
}

static void client_subs_run(void *owner, struct job *j)
{
    struct client_subs *c = (struct client_subs *)j;
    struct machine *m = replica_machine(owner);
    struct machine_session s;
    if (machine_session_get(m, buf_bytes(&c->found.client_id), &s)) {
        c->found.found = true;
        client_put(&c->found.row, &s);
        sub_collect(&c->scan, m, &s);
    }
}

static void plain_run(void *owner, struct job *j)
{
    struct client_subs *c = (struct client_subs *)j;
    struct machine_session s;
    const struct session_host *host = worker_sessions(owner);
    if (client_row(&c->found, &s)) {
        const struct session *session = u64map_get(&host->by_conn, s.conn);
        if (session != NULL) {
            sub_collect_plain(&c->scan, session, &s);
        }
    }
}

static void refuse_too_large(struct request *q)
{
    request_error(q, 400, "EXCEED_LIMIT",
                  "the subscriptions of this client exceed %u MiB; read "
                  "smaller pages of GET /subscriptions, with or without "
                  "clientid",
                  REQUEST_PAGE_BYTES_MAX >> 20);
}

static void elsewhere_told(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    if (a->ok && a->status == 200 && a->body != NULL) {
        list_reply_json(q, json_incref(a->body));
    } else if (a->ok && bytes_equal_str(json_get_bytes(a->body, "code"),
                                        "EXCEED_LIMIT")) {
        refuse_too_large(q);
    } else {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "the client's node did not respond; retry");
    }
}

static void ask_elsewhere(struct request *q, const struct page *page,
                          const struct machine_session *s)
{
    struct buf path = {0};
    if (page->limit == 0) {
        buf_add_str(&path, "/clients/");
        text_encode(&path, s->client_id);
        buf_add_str(&path, "/subscriptions");
    } else {
        buf_printf(&path, "/subscriptions?page=%llu&limit=%llu",
                   (unsigned long long)page->page,
                   (unsigned long long)page->limit);
        add_text(&path, "clientid", s->client_id);
        add_text(&path, "node", query_get(&q->query, "node"));
        add_filter(&path, &q->query);
    }
    struct ask_what what = {
        .node = s->node, .method = HTTP_GET, .path = buf_bytes(&path)};
    job_ask(q->http, q, &what, elsewhere_told);
    buf_close(&path);
}

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct sub s;
    (void)sub_next(in, &s);
    return sub_json(q->http, &s);
}

static void reply_own_rows(struct request *q, struct job *j)
{
    const struct client_subs *c = (struct client_subs *)j;
    const struct sub_window *w = &c->scan.window;
    if (c->scan.rows.len > REQUEST_PAGE_BYTES_MAX) {
        refuse_too_large(q);
        return;
    }
    json_t *meta =
        c->page.limit > 0 ? page_meta(&c->page, w->matched, w->hasnext) : NULL;
    list_reply(q, j, meta, buf_bytes(&c->scan.rows), next_row);
}

static void client_subs_done(struct request *q, struct job *j)
{
    struct client_subs *c = (struct client_subs *)j;
    struct machine_session s;
    bool found = client_row(&c->found, &s);
    bool has_plain = found && !s.durable;
    if (!found && c->page.limit == 0) {
        client_not_found(q);
    } else if (has_plain && client_is_here(q->http, &s)) {
        job_worker(q->http, q, EXCHANGE_CONN_WORKER(s.conn), j, plain_run,
                   reply_own_rows);
    } else if (has_plain && s.online && s.node != http_self(q->http) &&
               q->client != NULL) {
        ask_elsewhere(q, &c->page, &s);
    } else {
        reply_own_rows(q, j);
    }
}

static void client_subscriptions(struct request *q, struct bytes client_id)
{
    struct client_subs c = {.found.job.drop = client_subs_drop,
                            .scan.self = http_self(q->http),
                            .scan.window = {.limit = UINT64_MAX}};
    if (q->parameters.count == 0) {
        const char *wrong =
            sub_filter_parse(&c.scan.filter, q->http, &q->query);
        if (wrong != NULL) {
            request_error(q, 400, "BAD_REQUEST", "%s", wrong);
            return;
        }
        if (!request_page(q, &c.page)) {
            return;
        }
        c.scan.window = (struct sub_window){
            .skip = c.page.skip, .limit = c.page.limit, .count_all = true};
    }
    buf_add(&c.found.client_id, client_id.p, client_id.len);
    job_cluster(q->http, q, mem_dup(&c, sizeof c), client_subs_run,
                client_subs_done);
}

void api_clients_subscriptions(struct request *q)
{
    client_subscriptions(q, request_parameter(q, 0));
}
