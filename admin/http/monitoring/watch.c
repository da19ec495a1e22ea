/* Looks once a second at what would trouble an operator, and GET /alarms:
 * what was found on all nodes. An alarm is also a line in the log and a message
 * to $SYS/brokers/<node>/alarms/activate or …/deactivate. */
#include "admin/http/monitoring/watch.h"

#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/monitoring/alarms.h"
#include "admin/http/monitoring/checks/checks.h"
#include "admin/http/monitoring/findings/rows.h"
#include "admin/http/monitoring/handlers.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/net/worker.h"
#include "broker/session/system.h"
#include "broker/state/model/tenants.h"

struct watch {
    struct alarms *alarms;
    struct checks *checks;
};

/* ---- saying so */
struct tell_job {
    struct job job;
    struct message *message;
};

static void tell_run(void *owner, struct job *j)
{
    session_host_system_publish(worker_sessions(owner),
                                ((struct tell_job *)j)->message, true);
}

static void tell_done(struct request *q, struct job *j)
{
}

static void tell_drop(struct job *j)
{
    message_unref(((struct tell_job *)j)->message);
}

static void publish(struct http *h, const struct alarm *a)
{
    const struct config *cfg = broker_config(h->broker);
    if (!h->alarm_options.published) {
        return;
    }
    char *topic = mem_printf("$SYS/brokers/%s/alarms/%s", cfg->node_name,
                             a->active ? "activate" : "deactivate");
    json_t *o = alarm_json(a, clock_wall_ms());
    char *text = json_dumps(o, JSON_COMPACT);
    struct tell_job *t = mem_zalloc(1, sizeof *t);
    t->message = message_create(&(struct message_parts){
        .topic = bytes_str(topic), .payload = bytes_str(text)});
    t->job.drop = tell_drop;
    job_worker(h, NULL, 0, &t->job, tell_run, tell_done);
    mem_free(text);
    json_decref(o);
    mem_free(topic);
}

static void told(void *ctx, const struct alarm *a)
{
    const char *message = json_string_value(json_object_get(a->row, "message"));
    if (a->active && a->peak == SEVERITY_NOTICE) {
        log_notice("alarm", "%s: %s", a->name, message);
    } else if (a->active) {
        log_warning("alarm", "%s: %s", a->name, message);
    } else {
        log_notice("alarm", "cleared: %s", a->name);
    }
    publish(ctx, a);
}

/* ---- life */
void watch_tick(struct http *h)
{
    struct watch *w = h->watch;
    struct findings found = {0};
    checks_run(w->checks, h, &found);
    alarms_see(w->alarms, &found);
    findings_close(&found);
    alarms_settle(w->alarms, clock_wall_ms());
}

struct alarms *watch_alarms(const struct http *h)
{
    return h->watch->alarms;
}

struct watch *watch_create(struct http *h)
{
    struct watch *w = mem_zalloc(1, sizeof *w);
    w->alarms = alarms_create(told, h);
    w->checks = checks_create();
    return w;
}

void watch_destroy(struct watch *w)
{
    alarms_destroy(w->alarms);
    checks_destroy(w->checks);
    mem_free(w);
}

/* ---- GET /alarms */

static bool wants_active(const struct request *q)
{
    return !bytes_equal_str(query_get(&q->query, "activated"), "false");
}

static json_t *own_rows(struct request *q)
{
    json_t *rows =
        alarms_json(q->http->watch->alarms, wants_active(q), clock_wall_ms());
    size_t i;
    json_t *row;
    json_array_foreach(rows, i, row)
    {
        json_object_set_new(row, "node",
                            node_name_json(q->http, http_self(q->http)));
    }
    return rows;
}

void api_alarms_internal(struct request *q)
{
    request_reply(q, 200, own_rows(q));
}

static void listed(struct request *q, struct peers *p)
{
    struct page page;
    if (!request_page(q, &page)) {
        return;
    }
    json_t *all = own_rows(q);
    for (size_t i = 0; i < p->count; i++) {
        if (p->v[i].ok && json_is_array(p->v[i].body)) {
            (void)json_array_extend(all, p->v[i].body);
        }
    }
    for (size_t i = 0; i < json_array_size(all); i++) {
        alarm_row_complete(json_array_get(all, i));
    }
    if (q->scope != NULL) { /* before the merge, which hides consequences */
        all = alarm_rows_of_tenant(all, q->scope->name);
    }
    bool merged = bytes_equal_str(query_get(&q->query, "merged"), "true");
    request_reply(q, 200,
                  merged ? page_cut(&page, alarm_rows_merge(all))
                         : page_latest_first(&page, all, "activate_at"));
}

void api_alarms_list(struct request *q)
{
    peers_ask(q, peers_live(q->http),
              wants_active(q) ? "/internal/alarms"
                              : "/internal/alarms?activated=false",
              listed);
}

/* ---- DELETE /alarms */

void api_alarms_forget_internal(struct request *q)
{
    alarms_forget(q->http->watch->alarms);
    request_no_content(q);
}

static void forgotten(struct request *q, struct peers *p)
{
    api_alarms_forget_internal(q);
}

void api_alarms_forget(struct request *q)
{
    peers_tell(q, peers_live(q->http), HTTP_DELETE, "/internal/alarms",
               forgotten);
}
