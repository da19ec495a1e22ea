/* Looks once a second at what would trouble an operator, and GET /alarms:
 * what was found on all nodes. An alarm is also a line in the log and a message
 * to $SYS/brokers/<node>/alarms/activate or …/deactivate. */
#include "admin/http/monitoring/watch.h"

#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "admin/http/monitoring/alarms.h"
#include "admin/http/monitoring/handlers.h"
#include "admin/http/monitoring/nodes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/certificates.h"
#include "broker/expiry.h"
#include "broker/session/system.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define DROPPED_MS      60000u /* a loss is an alarm for so long */
#define DISK_FREE_LEAST 0.05
#define USED_MOST       0.9 /* of memory and of file descriptors */
#define CLOCK_OFF_MS    5000

struct watch {
    struct alarms *alarms;
    uint64_t drops;      /* counted */
    uint64_t dropped_ms; /* boot time when they rose last; 0: never */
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
    if (cfg->sys_interval_s == 0) {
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
    if (a->active) {
        log_warning("alarm", "%s: %s", LOG_TEXT(a->name, strlen(a->name)),
                    LOG_TEXT(a->message, strlen(a->message)));
    } else {
        log_notice("alarm", "over: %s", LOG_TEXT(a->name, strlen(a->name)));
    }
    publish(ctx, a);
}

/* ---- looking */

static void see_cluster(struct http *h, struct alarms *all)
{
    const struct cluster_status *s = &h->status;
    if (!s->lease && s->member_count == 0) {
        alarms_see(all, ALARM_NO_QUORUM, NULL,
                   "this node has no data and waits for a cluster: if it does "
                   "not come by itself, run at a member: avocetctl cluster "
                   "join %llu ADDRESS",
                   (unsigned long long)http_self(h));
    } else if (!s->lease) {
        alarms_see(all, ALARM_NO_QUORUM, NULL,
                   "this node confirms nothing: it reaches no majority of the "
                   "cluster");
    }
    for (size_t i = 0; i < s->member_count; i++) {
        const struct cluster_member *m = &s->members[i];
        char scratch[32];
        if (!m->live && m->id != http_self(h)) {
            const char *name = node_name(h, m->id, scratch);
            alarms_see(all, ALARM_NODE_DOWN, name, "%s (%s) does not answer",
                       name, m->address);
        }
    }
}

/* Cluster time is what a majority's clocks say. */
static void see_clock(const struct http *h, struct alarms *all)
{
    int64_t ahead_ms =
        (int64_t)clock_wall_ms() - (int64_t)replica_now_ms(h->replica);
    if (h->status.lease && llabs(ahead_ms) > CLOCK_OFF_MS) {
        alarms_see(all, ALARM_CLOCK, NULL,
                   "this machine's clock is %lld s %s the cluster's: see to "
                   "its time service",
                   llabs(ahead_ms) / 1000,
                   ahead_ms > 0 ? "ahead of" : "behind");
    }
}

static void see_disk(const struct http *h, struct alarms *all)
{
    const char *dir = broker_config(h->broker)->data_dir;
    struct statvfs disk;
    if (h->status.full) {
        alarms_see(
            all, ALARM_DISK_FULL, NULL,
            "nothing more can be stored: make room on the disk of %s, or "
            "raise storage_map_size",
            dir);
    }
    if (statvfs(dir, &disk) != 0 || disk.f_blocks == 0) {
        return;
    }
    double free = (double)disk.f_bavail / (double)disk.f_blocks;
    if (free < DISK_FREE_LEAST) {
        alarms_see(all, ALARM_DISK_LOW, NULL,
                   "%.1f %% of the disk of %s are free: make room", free * 100,
                   dir);
    }
}

static void see_certificate(void *ctx, const struct expiry *e)
{
    int64_t left_s = e->end_s - (int64_t)(clock_wall_ms() / 1000);
    if (left_s < CERTIFICATES_REMIND_DAYS * EXPIRY_DAY_S) {
        alarms_see(ctx, ALARM_CERTIFICATE, e->name,
                   left_s < 0 ? "the certificate in %s has ended: renew it"
                              : "the certificate in %s ends soon: renew it",
                   e->name);
    }
}

/* Of the control group (version 2) that a container or service is in; 0: none.
 */
static double group_memory(void)
{
    char line[512];
    char group[256] = "";
    unsigned long long limit = 0;
    FILE *f = fopen("/proc/self/cgroup", "re");
    if (f == NULL) {
        return 0;
    }
    bool found = false;
    while (!found && fgets(line, sizeof line, f) != NULL) {
        found = sscanf(line, "0::%255s", group) == 1;
    }
    (void)fclose(f);
    char *path = mem_printf("/sys/fs/cgroup%s/memory.max", group);
    f = found ? fopen(path, "re") : NULL;
    mem_free(path);
    if (f != NULL) {
        limit = fscanf(f, "%llu", &limit) == 1 ? limit : 0; /* or "max" */
        (void)fclose(f);
    }
    return (double)limit;
}

static void see_resources(const struct http *h, struct alarms *all)
{
    double memory =
        (double)sysconf(_SC_PHYS_PAGES) * (double)sysconf(_SC_PAGESIZE);
    double group = group_memory();
    memory = group > 0 && group < memory ? group : memory;
    double used = (double)nodes_memory_used() / memory;
    if (used > USED_MOST) {
        alarms_see(all, ALARM_MEMORY, NULL,
                   "this node uses %.0f %% of the memory that it may have",
                   used * 100);
    }
    struct rlimit files;
    uint64_t clients = counter_connected();
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 &&
        (double)clients > USED_MOST * (double)files.rlim_cur) {
        alarms_see(all, ALARM_FILES, NULL,
                   "clients use %llu of %llu file descriptors: raise the limit",
                   (unsigned long long)clients,
                   (unsigned long long)files.rlim_cur);
    }
}

/* Losses that more room, or faster consumers, would have spared. */
static void see_drops(struct watch *w)
{
    uint64_t full = counter_sum(COUNTER_DELIVERY_DROPPED_QUEUE_FULL);
    uint64_t slow = counter_sum(COUNTER_DELIVERY_DROPPED_QOS0);
    uint64_t now_ms = clock_boot_ms();
    if (full + slow != w->drops) {
        w->drops = full + slow;
        w->dropped_ms = now_ms;
    }
    if (w->dropped_ms != 0 && now_ms - w->dropped_ms < DROPPED_MS) {
        alarms_see(
            w->alarms, ALARM_DROPS, NULL,
            "consumers are too slow, or away: since the start %llu messages "
            "found a full queue (max_queued_messages; \"avocetctl slow\" tells "
            "whose), %llu of QoS 0 a full connection",
            (unsigned long long)full, (unsigned long long)slow);
    }
}

void watch_tick(struct http *h)
{
    struct watch *w = h->watch;
    see_cluster(h, w->alarms);
    see_clock(h, w->alarms);
    see_disk(h, w->alarms);
    expiry_each(see_certificate, w->alarms);
    see_resources(h, w->alarms);
    see_drops(w);
    alarms_settle(w->alarms, clock_wall_ms());
}

const struct alarms *watch_alarms(const struct http *h)
{
    return h->watch->alarms;
}

struct watch *watch_create(struct http *h)
{
    struct watch *w = mem_zalloc(1, sizeof *w);
    w->alarms = alarms_create(told, h);
    return w;
}

void watch_destroy(struct watch *w)
{
    alarms_destroy(w->alarms);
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
    request_reply(q, 200, page_latest_first(&page, all, "activate_at"));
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
