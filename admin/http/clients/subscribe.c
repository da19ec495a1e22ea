/* POST /clients/{clientid}/subscribe, /unsubscribe and their /bulk forms: the
 * client's node does it, and answers when every node knows. */
#include "admin/http/clients/handlers.h"
#include "admin/http/clients/sessions.h"
#include "admin/http/clients/subs.h"
#include "admin/http/core/context.h"
#include "admin/http/core/peers.h"
#include "base/mem.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/reason.h"
#include "broker/net/worker.h"

#define FILTERS_MAX 100u
#define POLL_MS     2u

struct asking {
    struct job job;
    uint64_t conn;
    bool remove;
    const json_t *wanted; /* the request's */
    bool gone;            /* the client */
    bool waiting;         /* not every node knows */
    size_t done;          /* filters; all but for a refusal */
    uint8_t reason;       /* of the last one */
    uint8_t granted[FILTERS_MAX];
};

/* UINT8_MAX when it is none of 0, 1 and 2. */
static uint8_t number_of(const json_t *o, const char *name)
{
    const json_t *value = json_object_get(o, name);
    json_int_t n = json_integer_value(value);
    if (value == NULL || json_is_boolean(value)) {
        return json_is_true(value);
    }
    return json_is_integer(value) && n >= 0 && n <= 2 ? (uint8_t)n : UINT8_MAX;
}

static struct packet_filter filter_of(const json_t *o)
{
    return (struct packet_filter){.filter = json_get_bytes(o, "topic"),
                                  .qos = number_of(o, "qos"),
                                  .no_local = number_of(o, "nl") != 0,
                                  .retain_as_published =
                                      number_of(o, "rap") != 0,
                                  .retain_handling = number_of(o, "rh")};
}

/* ---- on the worker; it reads the request's body, which stays as it is */
static void ask(struct asking *a, struct session *s)
{
    for (size_t n = json_array_size(a->wanted); a->done < n; a->done++) {
        struct packet_filter f = filter_of(json_array_get(a->wanted, a->done));
        a->reason = a->remove ? session_unsubscribe(s, f.filter)
                              : session_subscribe(s, &f);
        if (a->reason >= 0x80) {
            return;
        }
        a->granted[a->done] = a->reason;
    }
}

static void asking_run(void *owner, struct job *j)
{
    struct asking *a = (struct asking *)j;
    struct session *s = u64map_get(&worker_sessions(owner)->by_conn, a->conn);
    struct session_info info = {0};
    if (s != NULL) {
        session_info(s, &info);
    }
    a->gone = !info.connected;
    if (a->gone) {
        return;
    }
    if (!a->waiting) {
        ask(a, s);
        session_info(s, &info);
    }
    a->waiting = info.asking;
}

/* ---- answers */
static json_t *granted_json(struct request *q, const struct asking *a, size_t i)
{
    struct packet_filter f = filter_of(json_array_get(a->wanted, i));
    struct sub s = {.node = http_self(q->http),
                    .topic = f.filter,
                    .client_id = request_parameter(q, 0),
                    .qos = a->granted[i],
                    .no_local = f.no_local,
                    .retain_as_published = f.retain_as_published,
                    .retain_handling = f.retain_handling};
    return sub_json(q->http, &s);
}

static void reply_granted(struct request *q, const struct asking *a)
{
    json_t *rows = json_array();
    for (size_t i = 0; i < a->done; i++) {
        json_array_append_new(rows, granted_json(q, a, i));
    }
    if (json_is_array(q->body)) {
        request_reply(q, 200, rows);
    } else {
        request_reply(q, 200, json_incref(json_array_get(rows, 0)));
        json_decref(rows);
    }
}

static void asked(struct request *q, struct job *j);

static void ask_again(struct request *q, struct job *j)
{
    j->done = asked;
    job_worker_again(j, EXCHANGE_CONN_WORKER(((struct asking *)j)->conn));
}

static void asked(struct request *q, struct job *j)
{
    const struct asking *a = (struct asking *)j;
    if (a->gone) {
        client_not_found(q);
    } else if (a->done < json_array_size(a->wanted)) {
        struct packet_filter f = filter_of(json_array_get(a->wanted, a->done));
        request_error(q, 400, "BAD_REQUEST",
                      "topic filter \"%s\" was refused: %s",
                      BYTES_TEXT(f.filter), reason_text(a->reason));
    } else if (a->waiting) {
        job_pause(j, POLL_MS, ask_again);
    } else if (a->remove) {
        request_no_content(q);
    } else {
        reply_granted(q, a);
    }
}

/* ---- questions */
struct wanted {
    json_t *filters; /* an array */
    bool remove;
};

static void wanted_close(void *state)
{
    json_decref(((struct wanted *)state)->filters);
}

static void found(struct request *q, struct job *j)
{
    const struct wanted *w = q->state;
    struct machine_session s;
    if (!client_row((struct client_job *)j, &s)) {
        client_not_found(q);
    } else if (!s.online) {
        request_error(q, 409, "CONFLICT", "client \"%s\" is not connected",
                      PARAMETER_TEXT(q, 0));
    } else if (client_is_here(q->http, &s)) {
        struct asking *a = mem_zalloc(1, sizeof *a);
        a->conn = s.conn;
        a->remove = w->remove;
        a->wanted = w->filters;
        job_worker(q->http, q, EXCHANGE_CONN_WORKER(s.conn), &a->job,
                   asking_run, asked);
    } else if (s.node != http_self(q->http) && q->client != NULL) {
        peers_forward(q, s.node);
    } else {
        client_not_found(q); /* it went on, or is not back */
    }
}

/* NULL, or what is wrong. */
static const char *check(const json_t *filters)
{
    size_t i;
    json_t *o;
    if (json_array_size(filters) > FILTERS_MAX) {
        return "too many topic filters; send at most 100 per request";
    }
    json_array_foreach(filters, i, o)
    {
        struct packet_filter f = filter_of(o);
        if (f.filter.len == 0 || f.filter.len > UINT16_MAX) {
            return "topic is required, with at most 65535 bytes";
        }
        if (f.qos > 2 || f.retain_handling > 2) {
            return "qos and rh must be 0, 1 or 2";
        }
    }
    return NULL;
}

static void start(struct request *q, bool remove)
{
    struct wanted *w = request_state(q, sizeof *w, wanted_close);
    w->remove = remove;
    w->filters = json_is_array(q->body) ? json_incref(q->body)
                                        : json_pack("[O]", q->body);
    const char *wrong = check(w->filters);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else {
        client_find(q, found);
    }
}

void api_clients_subscribe(struct request *q)
{
    if (request_wants_object(q)) {
        start(q, false);
    }
}

void api_clients_subscribe_bulk(struct request *q)
{
    if (request_wants_array(q)) {
        start(q, false);
    }
}

void api_clients_unsubscribe(struct request *q)
{
    if (request_wants_object(q)) {
        start(q, true);
    }
}

void api_clients_unsubscribe_bulk(struct request *q)
{
    if (request_wants_array(q)) {
        start(q, true);
    }
}
