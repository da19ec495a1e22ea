/* Listeners that the API added: POST and DELETE change the records, and once a
 * second this node opens and closes what they say. */
#include "admin/http/operations/listeners.h"

#include "admin/http/core/context.h"
#include "admin/http/core/records.h"
#include "admin/http/operations/handlers.h"
#include "base/log.h"
#include "base/mem.h"

#include <stdio.h>

#define KIND     "listener"
#define PAUSE_MS 20u

static void closed(struct request *q, struct job *j)
{
}

/* ---- opening and closing them as the records say */
struct open_job {
    struct job job;
    size_t place;
    unsigned worker;
    struct listener_spec what;
    _Atomic uint32_t *connections;
    char error[256];
};

static void open_run(void *owner, struct job *j)
{
    struct open_job *o = (struct open_job *)j;
    struct worker_listener l = {.place = (unsigned)o->place,
                                .like = o->what.like,
                                .name = o->what.name,
                                .address = o->what.address,
                                .port = o->what.port,
                                .protocol = o->what.protocol,
                                .connections_max = o->what.connections_max,
                                .connections = o->connections};
    (void)worker_add_listener(owner, &l, o->error);
}

static void close_run(void *owner, struct job *j)
{
    worker_remove_listener(owner, (unsigned)((struct open_job *)j)->place);
}

static struct open_job *new_job(const struct http *h, size_t place)
{
    struct open_job *o = mem_zalloc(1, sizeof *o);
    o->place = place;
    o->what = h->listeners->v[place].spec;
    o->connections = broker_listener_connections(h->broker, place);
    return o;
}

static void close_everywhere(struct http *h, size_t place)
{
    for (unsigned w = 0; w < broker_worker_count(h->broker); w++) {
        job_worker(h, NULL, w, &new_job(h, place)->job, close_run, closed);
    }
}

/* One worker after the other: they share the address of the first. */
static void opened(struct request *q, struct job *j)
{
    struct open_job *o = (struct open_job *)j;
    struct http *h = j->http;
    struct added *a = &h->listeners->v[o->place];
    a->open = o->error[0] == '\0';
    if (a->open && ++o->worker < broker_worker_count(h->broker)) {
        job_worker_again(j, o->worker);
        return;
    }
    a->opening = false;
    if (a->open) {
        log_notice("admin", "listener %s is listening on [%s]:%u", a->spec.name,
                   a->spec.address, a->spec.port);
    } else {
        if (a->error[0] == '\0') { /* it is tried again and again */
            log_warning("admin", "%s", o->error);
        }
        close_everywhere(h, o->place);
    }
    memcpy(a->error, o->error, sizeof a->error);
}

static void open_one(struct http *h, size_t place)
{
    h->listeners->v[place].opening = true;
    job_worker(h, NULL, 0, &new_job(h, place)->job, open_run, opened);
}

static void close_one(struct http *h, size_t place)
{
    struct added *a = &h->listeners->v[place];
    close_everywhere(h, place);
    log_notice("admin", "listener %s removed", a->spec.name);
    h->listeners->stopped[place] = false;
    h->listeners->refused[place] = false;
    *a = (struct added){0};
}

/* Free, and without connections of the one before; …_MAX: there is none. */
static size_t free_place(const struct http *h)
{
    size_t i = listeners_of_file(h);
    while (i < WORKER_LISTENERS_MAX &&
           (h->listeners->v[i].spec.name[0] != '\0' ||
            atomic_load_explicit(broker_listener_connections(h->broker, i),
                                 memory_order_relaxed) > 0)) {
        i++;
    }
    return i;
}

/* "2/tcp:guests" is node 2's. */
static bool is_own(const struct http *h, struct bytes record)
{
    char own[32];
    int len =
        snprintf(own, sizeof own, "%llu/", (unsigned long long)http_self(h));
    return record.len > (size_t)len && memcmp(record.p, own, (size_t)len) == 0;
}

static void look_at(struct http *h, const json_t *record)
{
    struct listener_spec a;
    if (listener_spec_take(&a, broker_config(h->broker), record) != NULL) {
        return; /* the file has changed since */
    }
    size_t i = listener_find(h, bytes_str(a.name));
    i = i < WORKER_LISTENERS_MAX ? i : free_place(h);
    if (i >= listeners_of_file(h) && i < WORKER_LISTENERS_MAX) {
        if (h->listeners->v[i].spec.name[0] == '\0') {
            h->listeners->v[i].spec = a;
        }
        h->listeners->v[i].seen = true;
    }
}

static void looked(struct request *q, struct job *j)
{
    struct http *h = j->http;
    struct listeners *all = h->listeners;
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    struct bytes name;
    json_t *record;
    all->looking = false;
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        all->v[i].seen = false;
    }
    while ((record = record_next(&r, &name)) != NULL) {
        if (is_own(h, name)) {
            look_at(h, record);
        }
        json_decref(record);
    }
    for (size_t i = 0; i < WORKER_LISTENERS_MAX && !h->stopping; i++) {
        const struct added *a = &all->v[i];
        if (a->spec.name[0] == '\0' || a->opening) {
            continue;
        }
        if (!a->seen) {
            close_one(h, i);
        } else if (!a->open) {
            open_one(h, i);
        }
    }
}

void listeners_tick(struct http *h)
{
    if (!h->listeners->looking) {
        h->listeners->looking = true;
        records_watch(h, KIND, looked);
    }
}

/* ---- POST /listeners, DELETE /listeners/{listener} */
static void store(struct request *q, const char *id, const json_t *value,
                  job_done_fn *done)
{
    char *name =
        mem_printf("%llu/%s", (unsigned long long)http_self(q->http), id);
    record_set(q, KIND, bytes_str(name), value, done);
    mem_free(name);
}

/* Until it is not shown any more. */
static void given_up(struct request *q, struct job *j)
{
    struct listener_spec a;
    (void)listener_spec_take(&a, broker_config(q->http->broker), q->body);
    if (listener_find(q->http, bytes_str(a.name)) == WORKER_LISTENERS_MAX) {
        request_error(q, 400, "BAD_REQUEST", "%s", (const char *)q->state);
    } else {
        listeners_tick(q->http);
        job_pause(j, PAUSE_MS, given_up);
    }
}

static void wait_open(struct request *q, struct job *j)
{
    static const struct added none = {.opening = true};
    struct http *h = q->http;
    struct listener_spec a;
    (void)listener_spec_take(&a, broker_config(h->broker),
                             q->body); /* it was checked */
    size_t i = listener_find(h, bytes_str(a.name));
    const struct added *now =
        i < WORKER_LISTENERS_MAX ? &h->listeners->v[i] : &none;
    if (!now->opening && now->open) {
        request_reply(q, 200, listener_json(h, i));
    } else if (!now->opening && now->error[0] != '\0') {
        char *why = request_state(q, sizeof now->error, NULL);
        memcpy(why, now->error, sizeof now->error);
        store(q, a.name, NULL, given_up);
    } else {
        listeners_tick(h);
        job_pause(j, PAUSE_MS, wait_open);
    }
}

static void wait_closed(struct request *q, struct job *j)
{
    if (listener_find(q->http, request_parameter(q, 0)) ==
        WORKER_LISTENERS_MAX) {
        request_no_content(q);
    } else {
        listeners_tick(q->http);
        job_pause(j, PAUSE_MS, wait_closed);
    }
}

static void stored(struct request *q, struct job *j)
{
    if (((const struct submit *)j)->status != 0) {
        request_unconfirmed(q);
    } else if (q->method == HTTP_POST) {
        wait_open(q, j);
    } else {
        wait_closed(q, j);
    }
}

void api_listeners_add(struct request *q)
{
    struct listener_spec a;
    if (!request_wants_object(q)) {
        return;
    }
    const char *wrong =
        listener_spec_take(&a, broker_config(q->http->broker), q->body);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else if (listener_find(q->http, bytes_str(a.name)) <
               WORKER_LISTENERS_MAX) {
        request_error(q, 400, "ALREADY_EXISTS", "listener %s already exists",
                      a.name);
    } else if (free_place(q->http) == WORKER_LISTENERS_MAX) {
        request_error(q, 400, "EXCEED_LIMIT", "limit of %u listeners reached",
                      WORKER_LISTENERS_MAX);
    } else {
        store(q, a.name, q->body, stored);
    }
}

void api_listeners_remove(struct request *q)
{
    size_t i = listener_find(q->http, request_parameter(q, 0));
    if (i == WORKER_LISTENERS_MAX) {
        listener_not_found(q);
    } else if (i < listeners_of_file(q->http)) {
        request_error(q, 400, "BAD_REQUEST",
                      "listener \"%s\" is defined in the configuration file; "
                      "remove it there, or stop it until the next restart",
                      PARAMETER_TEXT(q, 0));
    } else {
        store(q, q->http->listeners->v[i].spec.name, NULL, stored);
    }
}
