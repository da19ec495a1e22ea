/* Clients: the registry of the machine, with what their worker knows. */
#include "admin/http/clients/handlers.h"
#include "admin/http/clients/live.h"
#include "admin/http/clients/paused.h"
#include "admin/http/clients/sessions.h"
#include "admin/http/core/context.h"
#include "admin/http/core/counting.h"
#include "admin/http/core/refusal.h"
#include "base/mem.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/net/worker.h"

#define KICKS_MAX 1000u

/* ---- GET /clients */
struct clients_job {
    struct job job;
    struct client_filter filter;
    struct page page;
    uint64_t after;   /* id of the last one looked at */
    uint64_t last;    /* … and of the last one on the page */
    uint64_t matched; /* so far */
    unsigned budget;  /* of this turn */
    bool more;        /* the turn ended before the list */
    bool hasnext;
    bool count_all; /* the walk continues after the page, to count the rest */
    uint64_t total; /* of all clients, or of the filter's user */
    struct buf rows;
};

static void clients_drop(struct job *j)
{
    buf_close(&((struct clients_job *)j)->rows);
}

/* Counts a row; true when the walk is over. */
static bool take(struct clients_job *c, const struct machine_session *s)
{
    c->matched++;
    if (c->matched > c->page.skip + c->page.limit) {
        c->hasnext = true;
        return !c->count_all;
    }
    if (c->matched > c->page.skip) {
        client_put(&c->rows, s);
        c->last = s->id;
    }
    return false;
}

static bool look_at(void *ctx, const struct machine_session *s)
{
    struct clients_job *c = ctx;
    if (c->budget == 0 || c->rows.len > REQUEST_PAGE_BYTES_MAX) {
        c->more = true;
        return false;
    }
    c->budget--;
    c->after = s->id;
    return bridge_is_incoming_id(s->client_id) ||
           !client_filter_fits(&c->filter, s) || !take(c, s);
}

static bool counts_by_index(const struct clients_job *c)
{
    return !client_filter_any(&c->filter) || client_filter_is_user(&c->filter);
}

static void list_run(void *owner, struct job *j)
{
    struct clients_job *c = (struct clients_job *)j;
    const struct machine *m = replica_machine(owner);
    const struct bytes user = c->filter.username;
    uint64_t skip = c->matched == 0 && counts_by_index(c) ? c->page.skip : 0;
    c->matched += skip;
    c->total = machine_user_sessions_count(m, user);
    c->budget = HTTP_SLICE;
    c->more = false;
    if (user.len > 0 || skip > 0) {
        machine_user_sessions_list(m, user, c->after, skip, look_at, c);
    } else { /* this saves a look-up for each */
        machine_sessions_list(m, c->after, look_at, c);
    }
}

/* Takes meta. */
static void reply_rows(struct request *q, struct clients_job *c, json_t *meta)
{
    live_reply(q, c->rows, meta);
    c->rows = (struct buf){0};
}

static void list_done(struct request *q, struct job *j)
{
    struct clients_job *c = (struct clients_job *)j;
    if (!request_page_fits(q, c->rows.len)) {
        return;
    }
    if (c->more) {
        job_cluster_again(j);
        return;
    }
    uint64_t count = c->count_all         ? c->matched
                     : counts_by_index(c) ? c->total
                                          : PAGE_COUNT_UNKNOWN;
    reply_rows(q, c, page_meta(&c->page, count, c->hasnext));
}

/* ---- by id: the common case costs one look-up */

static bool is_repeated(const struct query *q, size_t index)
{
    for (size_t i = 0; i < index; i++) {
        if (bytes_equal(q->v[i].name, q->v[index].name) &&
            bytes_equal(q->v[i].value, q->v[index].value)) {
            return true;
        }
    }
    return false;
}

static void lookup_run(void *owner, struct job *j)
{
    struct clients_job *c = (struct clients_job *)j;
    struct request *q = j->request;
    const struct machine *m = replica_machine(owner);
    struct machine_session s;
    /* The query does not change while the job is out. */
    for (size_t i = 0; i < q->query.count; i++) {
        if (bytes_equal_str(q->query.v[i].name, "clientid") &&
            !is_repeated(&q->query, i) &&
            machine_session_get(m, q->query.v[i].value, &s) &&
            client_filter_fits(&c->filter, &s)) {
            (void)take(c, &s);
        }
    }
}

/* NULL when it was answered. */
static struct clients_job *clients_job_create(struct request *q)
{
    struct client_filter filter;
    struct page page;
    if (!request_page(q, &page)) {
        return NULL;
    }
    client_filter_parse(&filter, q);
    struct clients_job *c = mem_zalloc(1, sizeof *c);
    c->filter = filter;
    c->page = page;
    c->job.drop = clients_drop;
    return c;
}

void api_clients_list(struct request *q)
{
    struct clients_job *c = clients_job_create(q);
    if (c == NULL) {
        return;
    }
    bool by_id = query_has(&q->query, "clientid");
    /* As in EMQX, a search for a substring ends with its page. */
    bool searches =
        c->filter.like_client_id.p != NULL || c->filter.like_username.p != NULL;
    c->count_all = by_id || (!counts_by_index(c) &&
                             (!searches || counting_is_wanted(&q->query)));
    job_cluster(q->http, q, &c->job, by_id ? lookup_run : list_run, list_done);
}

/* ---- GET /clients_v2: goes on at a cursor; each page costs the same */
static void list_on_done(struct request *q, struct job *j)
{
    struct clients_job *c = (struct clients_job *)j;
    if (!request_page_fits(q, c->rows.len)) {
        return;
    }
    if (c->more && !c->hasnext) {
        job_cluster_again(j);
        return;
    }
    json_t *meta = json_pack("{s:b}", "hasnext", c->hasnext);
    if (!client_filter_any(&c->filter)) {
        json_object_set_new(meta, "count", json_uint(c->total));
    }
    if (c->hasnext) {
        json_object_set_new(meta, "cursor", json_id(c->last));
    }
    reply_rows(q, c, meta);
}

void api_clients_list_on(struct request *q)
{
    struct bytes cursor = query_get(&q->query, "cursor");
    uint64_t after = 0;
    if (cursor.len > 0 && !text_hex(cursor, &after)) {
        request_bad_cursor(q, cursor);
        return;
    }
    struct clients_job *c = clients_job_create(q);
    if (c != NULL) {
        c->page.skip = 0;
        c->after = after;
        job_cluster(q->http, q, &c->job, list_run, list_on_done);
    }
}

/* ---- GET /clients/{clientid} */

static void client_run(void *owner, struct job *j)
{
    struct client_job *c = (struct client_job *)j;
    struct machine_session s;
    if (machine_session_get(replica_machine(owner), buf_bytes(&c->client_id),
                            &s)) {
        c->found = true;
        client_put(&c->row, &s);
    }
}

static void client_drop(struct job *j)
{
    struct client_job *c = (struct client_job *)j;
    buf_close(&c->client_id);
    buf_close(&c->row);
}

void client_find(struct request *q, job_done_fn *done)
{
    struct client_job *c = mem_zalloc(1, sizeof *c);
    struct bytes id = request_parameter(q, 0);
    buf_add(&c->client_id, id.p, id.len);
    c->job.drop = client_drop;
    job_cluster(q->http, q, &c->job, client_run, done);
}

bool client_row(const struct client_job *c, struct machine_session *out)
{
    struct reader r = reader_of(buf_bytes(&c->row));
    return c->found && client_next(&r, out);
}

void client_not_found(struct request *q)
{
    request_error(q, 404, "CLIENTID_NOT_FOUND", "Client ID not found");
}

bool client_is_here(const struct http *h, const struct machine_session *s)
{
    return s->node == http_self(h) &&
           EXCHANGE_CONN_WORKER(s->conn) < broker_worker_count(h->broker);
}

struct live_job {
    struct job job;
    uint64_t conn;
    bool found;
    struct session_info info; /* without the client id */
    json_t *paused;
    struct buf row;
};

static void live_drop(struct job *j)
{
    struct live_job *l = (struct live_job *)j;
    json_decref(l->paused);
    buf_close(&l->row);
}

static void live_run(void *owner, struct job *j)
{
    struct live_job *l = (struct live_job *)j;
    const struct session *s =
        u64map_get(&worker_sessions(owner)->by_conn, l->conn);
    if (s != NULL) {
        l->found = true;
        session_info(s, &l->info);
        l->info.client_id = (struct bytes){0};
        l->paused = paused_json(s);
    }
}

static void live_done(struct request *q, struct job *j)
{
    const struct live_job *l = (struct live_job *)j;
    struct reader r = reader_of(buf_bytes(&l->row));
    struct machine_session s;
    (void)client_next(&r, &s);
    json_t *client = client_json(q->http, &s, l->found ? &l->info : NULL);
    if (l->found) {
        json_object_set(client, "paused", l->paused);
    }
    request_reply(q, 200, client);
}

static void ask_worker(struct request *q, const struct machine_session *s)
{
    struct live_job *l = mem_zalloc(1, sizeof *l);
    unsigned worker = EXCHANGE_CONN_WORKER(s->conn);
    l->conn = s->conn;
    l->job.drop = live_drop;
    client_put(&l->row, s);
    job_worker(q->http, q, worker, &l->job, live_run, live_done);
}

/* What this node knows of a client that is somewhere else, should that node
 * not answer. */
static void elsewhere_close(void *state)
{
    json_decref(*(json_t **)state);
}

static void elsewhere_told(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    json_t *known = *(json_t **)q->state;
    bool told = a->ok && a->status == 200;
    request_reply(q, 200, json_incref(told ? a->body : known));
}

static void ask_node(struct request *q, const struct machine_session *s)
{
    json_t **known = request_state(q, sizeof *known, elsewhere_close);
    *known = client_json(q->http, s, NULL);
    struct ask_what what = {.node = s->node,
                            .method = HTTP_GET,
                            .path = request_path(q),
                            .timeout_ms = 1000};
    job_ask(q->http, q, &what, elsewhere_told);
}

static void found(struct request *q, struct job *j)
{
    struct machine_session s;
    if (!client_row((struct client_job *)j, &s)) {
        client_not_found(q);
    } else if (client_is_here(q->http, &s)) {
        ask_worker(q, &s);
    } else if (s.online && s.node != http_self(q->http) && q->client != NULL) {
        ask_node(q, &s);
    } else {
        request_reply(q, 200, client_json(q->http, &s, NULL));
    }
}

void api_clients_get(struct request *q)
{
    client_find(q, found);
}

/* ---- kicking */

static void kicked(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored) {
        request_error(q, 404, "CLIENTID_NOT_FOUND",
                      "client \"%s\" is not connected; to delete an offline "
                      "session, use DELETE /clients/{clientid}/session",
                      PARAMETER_TEXT(q, 0));
    } else {
        request_no_content(q);
    }
}

static void session_ended(struct request *q, struct job *j)
{
    const struct submit *s = (struct submit *)j;
    if (s->status == 0 && s->ignored) {
        client_not_found(q);
    } else {
        kicked(q, j);
    }
}

static void kick(struct request *q, bool session, job_done_fn *done)
{
    struct command c = {
        .type = COMMAND_KICK,
        .kick = {.client_id = request_parameter(q, 0), .session = session}};
    if (!job_may_submit(q->http, 1, 0)) {
        request_refuse_change(q);
        return;
    }
    job_submit(q, &c, 0, done);
}

void api_clients_kick(struct request *q)
{
    kick(q, false, kicked);
}

void api_clients_end(struct request *q)
{
    kick(q, true, session_ended);
}

static void bulk_kicked(struct request *q, struct job *j)
{
    if (((struct submit *)j)->status != 0) {
        request_unconfirmed(q);
    } else if (q->jobs == 0) {
        request_no_content(q);
    }
}

/* NULL, or what is wrong. */
static const char *check_ids(const json_t *ids)
{
    size_t i;
    json_t *id;
    json_array_foreach(ids, i, id)
    {
        if (!json_is_string(id)) {
            return "request body must be an array of client ids";
        }
    }
    return json_array_size(ids) > KICKS_MAX
               ? "too many client ids; send at most 1000 per request"
               : NULL;
}

void api_clients_kick_bulk(struct request *q)
{
    if (!request_wants_array(q)) {
        return;
    }
    const char *wrong = check_ids(q->body);
    size_t n = json_array_size(q->body);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
        return;
    }
    if (n == 0) {
        request_no_content(q);
        return;
    }
    if (!job_may_submit(q->http, n, 0)) {
        request_refuse_change(q);
        return;
    }
    size_t i;
    json_t *id;
    json_array_foreach(q->body, i, id)
    {
        struct command c = {
            .type = COMMAND_KICK,
            .kick = {.client_id = bytes_of(json_string_value(id),
                                           json_string_length(id))}};
        job_submit(q, &c, i, bulk_kicked);
    }
}
