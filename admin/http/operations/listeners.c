#include "admin/http/operations/listeners.h"

#include "admin/http/core/context.h"
#include "admin/http/core/node_names.h"
#include "admin/http/operations/handlers.h"
#include "base/mem.h"

struct listeners *listeners_create(void)
{
    return mem_zalloc(1, sizeof(struct listeners));
}

void listeners_destroy(struct listeners *all)
{
    mem_free(all);
}

size_t listeners_of_file(const struct http *h)
{
    return broker_config(h->broker)->listener_count;
}

/* ---- one, wherever it comes from */
struct place {
    const char *name, *address;
    uint16_t port; /* 0: a unix socket */
    uint32_t connections_max;
    bool running;
};

/* False when there is none. */
static bool look_up(const struct http *h, size_t i, struct place *out)
{
    const struct listeners *all = h->listeners;
    bool stopped = all->stopped[i];
    if (i < listeners_of_file(h)) {
        const struct listener_options *l =
            &broker_config(h->broker)->listeners[i];
        *out = (struct place){l->name, l->address,
                              broker_listener_port(h->broker, i),
                              l->connections_max, !stopped};
        return !l->dormant;
    }
    const struct added *a = &all->v[i];
    const struct listener_spec *s = &a->spec;
    *out = (struct place){s->name, s->address, s->port, s->connections_max,
                          a->open && !stopped};
    return s->name[0] != '\0';
}

size_t listener_find(const struct http *h, struct bytes name)
{
    struct place p;
    size_t i = 0;
    while (i < WORKER_LISTENERS_MAX &&
           !(look_up(h, i, &p) && bytes_equal_str(name, p.name))) {
        i++;
    }
    return i;
}

/* ---- GET /listeners */
static void set(json_t *o, const char *name, json_t *value)
{
    json_object_set_new(o, name, value);
}

json_t *listener_json(struct http *h, size_t i)
{
    struct place p = {0};
    struct buf bind = {0};
    (void)look_up(h, i, &p);
    bool v6 = strchr(p.address, ':') != NULL;
    buf_printf(&bind, v6 ? "[%s]:%u" : "%s:%u", p.address, p.port);
    const char *colon = strchr(p.name, ':');
    size_t type = colon == NULL ? strlen(p.name) : (size_t)(colon - p.name);
    json_t *status = json_object();
    set(status, "running", json_boolean(p.running));
    set(status, "current_connections",
        json_uint(atomic_load_explicit(
            broker_listener_connections(h->broker, i), memory_order_relaxed)));
    set(status, "max_connections",
        p.connections_max == 0 ? json_string("infinity")
                               : json_uint(p.connections_max));
    json_t *o = json_object();
    set(o, "id", json_bytes(bytes_str(p.name)));
    set(o, "type", json_bytes(bytes_of(p.name, type)));
    set(o, "name", json_bytes(bytes_str(colon == NULL ? p.name : colon + 1)));
    set(o, "enable", json_true());
    set(o, "number", json_uint(1));
    set(o, "bind", json_bytes(buf_bytes(&bind)));
    set(o, "acceptors", json_uint(broker_worker_count(h->broker)));
    set(o, "status", status);
    set(o, "node", node_name_json(h, http_self(h)));
    set(o, "source", json_string(i < listeners_of_file(h) ? "file" : "api"));
    buf_close(&bind);
    return o;
}

void api_listeners_list(struct request *q)
{
    struct http *h = q->http;
    struct bytes type = query_get(&q->query, "type");
    json_t *rows = json_array();
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        struct place p;
        json_t *row = look_up(h, i, &p) ? listener_json(h, i) : NULL;
        if (row != NULL && (type.p == NULL ||
                            bytes_equal(type, json_get_bytes(row, "type")))) {
            json_array_append(rows, row);
        }
        json_decref(row);
    }
    request_reply(q, 200, rows);
}

void listener_not_found(struct request *q)
{
    request_error(q, 404, "NOT_FOUND", "listener \"%s\" not found on this node",
                  PARAMETER_TEXT(q, 0));
}

void api_listeners_get(struct request *q)
{
    size_t i = listener_find(q->http, request_parameter(q, 0));
    if (i == WORKER_LISTENERS_MAX) {
        listener_not_found(q);
    } else {
        request_reply(q, 200, listener_json(q->http, i));
    }
}

/* ---- stopping and starting: on each worker */
enum action { ACTION_START = 1, ACTION_STOP = 2, ACTION_RESTART = 3 };

struct action_job {
    struct job job;
    size_t listener;
    unsigned action; /* enum action: bits */
    bool ok;
};

static void action_run(void *owner, struct job *j)
{
    struct action_job *a = (struct action_job *)j;
    a->ok = (a->action & ACTION_STOP) == 0 ||
            worker_accept(owner, a->listener, false);
    if ((a->action & ACTION_START) != 0) {
        a->ok = worker_accept(owner, a->listener, true);
    }
}

static void act(struct http *h, struct request *q, size_t i, unsigned action,
                job_done_fn *done)
{
    for (unsigned w = 0; w < broker_worker_count(h->broker); w++) {
        struct action_job *a = mem_zalloc(1, sizeof *a);
        a->listener = i;
        a->action = action;
        job_worker(h, q, w, &a->job, action_run, done);
    }
}

static void action_done(struct request *q, struct job *j)
{
    const struct action_job *a = (struct action_job *)j;
    bool *failed = q->state;
    *failed |= !a->ok;
    if (q->jobs > 0) {
        return;
    }
    struct http *h = q->http;
    h->listeners->stopped[a->listener] = a->action == ACTION_STOP || *failed;
    if (*failed) {
        request_error(q, 503, "SERVICE_UNAVAILABLE",
                      "cannot start the listener: its address is in use");
    } else {
        request_reply(q, 200, listener_json(h, a->listener));
    }
}

static unsigned parse_action(struct bytes name)
{
    return bytes_equal_str(name, "start")     ? ACTION_START
           : bytes_equal_str(name, "stop")    ? ACTION_STOP
           : bytes_equal_str(name, "restart") ? ACTION_RESTART
                                              : 0;
}

void api_listeners_act(struct request *q)
{
    struct place p;
    unsigned action = parse_action(request_parameter(q, 1));
    size_t i = listener_find(q->http, request_parameter(q, 0));
    if (i == WORKER_LISTENERS_MAX || action == 0) {
        request_error(q, 404, "NOT_FOUND",
                      "listener \"%s\" not found on this node, or the action "
                      "is not start, stop or restart",
                      PARAMETER_TEXT(q, 0));
        return;
    }
    (void)look_up(q->http, i, &p);
    if (p.port == 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "a Unix socket listener cannot be stopped or started");
        return;
    }
    (void)request_state(q, sizeof(bool), NULL);
    act(q->http, q, i, action, action_done);
}

/* ---- all at once, for an evacuation */
static void acted(struct request *q, struct job *j)
{
}

void listeners_refuse(struct http *h)
{
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        struct place p;
        if (look_up(h, i, &p) && p.running && p.port != 0) {
            h->listeners->refused[i] = true;
            h->listeners->stopped[i] = true;
            act(h, NULL, i, ACTION_STOP, acted);
        }
    }
}

void listeners_accept(struct http *h)
{
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        if (h->listeners->refused[i]) {
            h->listeners->refused[i] = false;
            h->listeners->stopped[i] = false;
            act(h, NULL, i, ACTION_START, acted);
        }
    }
}
