#include "admin/http/monitoring/checks/checks.h"

#include "admin/http/core/node_names.h"
#include "admin/http/messages/group_walk.h"
#include "admin/http/monitoring/checks/abandoned.h"
#include "admin/http/monitoring/checks/access.h"
#include "admin/http/monitoring/checks/bridges.h"
#include "admin/http/monitoring/checks/cluster.h"
#include "admin/http/monitoring/checks/delayed.h"
#include "admin/http/monitoring/checks/discards.h"
#include "admin/http/monitoring/checks/disk_limit.h"
#include "admin/http/monitoring/checks/groups.h"
#include "admin/http/monitoring/checks/letters.h"
#include "admin/http/monitoring/checks/mistakes.h"
#include "admin/http/monitoring/checks/overlaps.h"
#include "admin/http/monitoring/checks/owners.h"
#include "admin/http/monitoring/checks/resources.h"
#include "admin/http/monitoring/checks/shares.h"
#include "admin/http/monitoring/checks/silence.h"
#include "admin/http/monitoring/checks/sinks.h"
#include "admin/http/monitoring/checks/stalls.h"
#include "admin/http/monitoring/checks/tenants.h"
#include "admin/http/monitoring/checks/timeouts.h"
#include "base/mem.h"
#include "broker/state/backlog/space_forecast.h"

#include <stdio.h>

struct checks {
    struct access_checks access;
    struct bridge_checks bridges;
    struct resource_checks resources;
    struct share_checks shares;
    struct silence silence;
    struct letter_reasons letters;
    struct overlap_cache overlaps;
    struct findings sampled;  /* by the last complete sample */
    struct findings resolved; /* the local findings that it has looked up */
    struct pair zone_cursor;
    bool delayed_full;
    bool sampling; /* a struct sample is on the cluster thread */
};

struct checks *checks_create(void)
{
    return mem_zalloc(1, sizeof(struct checks));
}

void checks_destroy(struct checks *c)
{
    findings_close(&c->sampled);
    findings_close(&c->resolved);
    share_checks_close(&c->shares);
    silence_close(&c->silence);
    resource_checks_close(&c->resources);
    mem_free(c);
}

/* ---- checks of the state machine, which the next run reports */

struct sample {
    struct group_walk walk;
    struct checks *checks;
    struct findings found;
    struct findings local; /* of other threads, which do not know tenants */
    struct backlog_status backlog;
    struct cluster_disk disk;
    char node[128];
    bool may_have_risks;
    struct overlap_cache overlaps;
    struct abandoned_sample abandoned;
    struct letter_sample letters;
    bool letters_outdated; /* a read was in progress when the sample began */
    struct buf zones;
    struct pair zone_cursor;
    uint32_t silence_s;
    bool delayed_full;
};

static void sample_group(struct group_walk *w, struct group *g)
{
    struct sample *s = (struct sample *)w;
    group_alarms_sample_group(&s->found, w->machine, g, w->now_ms,
                              s->silence_s);
    abandoned_check(&s->found, &s->abandoned, w->machine, g, w->now_ms);
}

static void sample_letters(struct group_walk *w, const struct lane *lane)
{
    struct sample *s = (struct sample *)w;
    letter_alarms_sample_list(&s->found, &s->letters, w->machine, lane);
}

static void sample_run(void *owner, struct job *j)
{
    struct sample *s = (struct sample *)j;
    struct machine *m = s->walk.machine;
    uint64_t now_ms = s->walk.now_ms;
    backlog_status(m, &s->backlog);
    s->may_have_risks = space_may_have_risks(m);
    disk_limit_sample(&s->found, m, s->node, &s->disk);
    group_alarms_sample(&s->found, m, now_ms);
    abandoned_sum_up(&s->found, &s->abandoned);
    bridge_alarms_sample(&s->found, owner);
    sink_alarms_sample(&s->found, m, broker_sinks(j->http->broker));
    letter_alarms_sample(&s->found, &s->letters, m);
    stall_alarms_sample(&s->found, m, now_ms);
    tenant_alarms_sample(&s->found, m, now_ms);
    delayed_alarms_sample(&s->found, owner, &s->delayed_full);
    timeout_checks_sample(&s->found, m, now_ms);
    mistakes_sample_zones(&s->zones, machine_delayed(m), &s->zone_cursor);
    owners_resolve(&s->found, m);
    owners_resolve(&s->local, m);
}

static void sample_done(struct request *q, struct job *j)
{
    struct sample *s = (struct sample *)j;
    struct checks *c = s->checks;
    j->http->backlog = s->backlog;
    c->resources.backlogs.may_have_risks = s->may_have_risks;
    findings_move(&c->sampled, &s->found);
    findings_move(&c->resolved, &s->local);
    if (!s->letters_outdated) {
        letter_reasons_update(&c->letters, j->http, &s->letters.tallies);
    }
    if (mistakes_check_zones(buf_bytes(&s->zones))) {
        c->zone_cursor = s->zone_cursor;
    }
    buf_close(&s->zones);
    c->overlaps = s->overlaps;
    c->delayed_full = s->delayed_full;
    c->sampling = false;
}

static void start_sample(struct checks *c, struct http *h,
                         struct findings *local)
{
    static const struct group_walk_steps steps = {
        .visit = sample_group,
        .visit_letters = sample_letters,
        .finish = sample_run,
        .done = sample_done,
    };
    struct sample *s = mem_zalloc(1, sizeof *s);
    char scratch[32];
    s->checks = c;
    s->disk = h->status.disk;
    (void)snprintf(s->node, sizeof s->node, "%s",
                   node_name(h, http_self(h), scratch));
    findings_move(&s->local, local);
    s->overlaps = c->overlaps;
    s->letters.overlaps = &s->overlaps;
    s->letters.known = c->letters.tallies;
    s->letters_outdated = c->letters.reading;
    s->zone_cursor = c->zone_cursor;
    s->silence_s = h->alarm_options.silence_s;
    s->abandoned.overlaps = &s->overlaps;
    s->abandoned.silence_s = s->silence_s;
    s->delayed_full = c->delayed_full;
    c->sampling = true;
    group_walk_start(h, NULL, &s->walk, &steps);
}

void checks_run(struct checks *c, struct http *h, struct findings *out)
{
    cluster_check(h, out);
    resources_check(&c->resources, h, out);
    access_checks_run(&c->access, out);
    findings_copy(out, &c->sampled);
    struct findings local = {0};
    shares_check(&c->shares, h, &local);
    discards_check(&local);
    silence_check(&c->silence, h, &local);
    mistakes_check(&local);
    owners_copy(&local, &c->resolved);
    findings_copy(out, &local);
    bridges_check(&c->bridges, out);
    if (!c->sampling) {
        start_sample(c, h, &local);
    }
    findings_close(&local);
}
