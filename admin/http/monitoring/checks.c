#include "admin/http/monitoring/checks.h"

#include "admin/http/core/node_names.h"
#include "admin/http/messages/group_walk.h"
#include "admin/http/monitoring/data_health.h"
#include "admin/http/monitoring/group_alarms.h"
#include "admin/http/monitoring/node_health.h"
#include "admin/http/monitoring/silence.h"
#include "admin/http/monitoring/tenants.h"
#include "admin/http/monitoring/timeout_checks.h"
#include "admin/http/monitoring/undelivered.h"
#include "admin/http/monitoring/usage/mistakes.h"
#include "base/budget.h"
#include "base/clock.h"
#include "base/discard.h"
#include "base/mem.h"
#include "broker/certificates.h"
#include "broker/expiry.h"
#include "broker/sinks/sinks.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/stream_gaps.h"

#include <stdlib.h>
#include <sys/resource.h>

#define RECENT_MS            60000u /* an event keeps its alarm active so long */
#define CLOCK_SKEW_MAX_MS    5000
#define DAY_MS               86400000
#define DISK_LOW_PERCENT     10u
#define BACKLOG_HIGH_PERCENT 70u
#define FILES_HIGH_PERCENT   90u
#define DEDUP_HIGH_PERCENT   90u
#define STALLED_GROUPS_MAX   32u /* alarms at one time */
#define DISCARDS_NAMED       3u
#define QUEUE_NAME_SHOWN_MAX 64u
#define DELAYED_OWNERS_NAMED 3u
#define DELAYED_LOW_PERCENT  90u /* below it, the alarm ends */

#define SIZE_TEXT(bytes) units_format_size(bytes, (char[UNITS_TEXT_SIZE]){0})

/* Remembers when a counter last rose. */
struct event_watch {
    uint64_t count;
    uint64_t until_ms; /* boot time */
};

struct checks {
    struct event_watch authentication, memory;
    struct silence silence;
    struct mistakes mistakes;
    struct pair zone_cursor;
    struct tenant_holders holders;
    struct timeout_checks timeouts;
    struct buf stalled; /* last sample: subscription, waiting, online, bound */
    struct buf groups;  /* see group_alarms_sample() */
    struct buf sinks;   /* for each alarm: kind, name, error, count */
    struct buf delayed; /* the alarm's text; empty: the limit is not reached */
    struct buf undelivered;
    bool sampling; /* a struct sample is on the cluster thread */
};

struct checks *checks_create(void)
{
    return mem_zalloc(1, sizeof(struct checks));
}

void checks_destroy(struct checks *c)
{
    buf_close(&c->stalled);
    buf_close(&c->groups);
    buf_close(&c->sinks);
    buf_close(&c->undelivered);
    buf_close(&c->delayed);
    silence_close(&c->silence);
    tenant_holders_close(&c->holders);
    timeout_checks_close(&c->timeouts);
    mem_free(c);
}

static bool rose_recently(struct event_watch *w, uint64_t count)
{
    uint64_t now_ms = clock_boot_ms();
    if (count != w->count) {
        w->count = count;
        w->until_ms = now_ms + RECENT_MS;
    }
    return now_ms < w->until_ms;
}

/* ---- the cluster */

static bool reaches_majority(const struct cluster_status *s)
{
    unsigned voters = 0;
    unsigned reached = 0;
    for (size_t i = 0; i < s->member_count; i++) {
        const struct cluster_member *m = &s->members[i];
        voters += m->voter;
        reached += m->voter && (m->linked || m->id == s->id);
    }
    return reached > voters / 2;
}

static void check_cluster(struct http *h, struct alarms *alarms)
{
    const struct cluster_status *s = &h->status;
    if (s->founders_missing != 0) {
        alarms_see(alarms, ALARM_NO_QUORUM, NULL,
                   "this node is empty and waits for node %d: a new cluster is "
                   "founded only when all listed nodes are running and empty",
                   __builtin_ctzll(s->founders_missing));
    } else if (!s->lease && s->member_count == 0) {
        alarms_see(alarms, ALARM_NO_QUORUM, NULL,
                   "this node has no data and is waiting to join a cluster; if "
                   "it does not join, run on a member: avocetctl cluster join "
                   "%llu ADDRESS, or, if it replaces a dead node: avocetctl "
                   "cluster move %llu ADDRESS. Both need a quorum without "
                   "this node",
                   (unsigned long long)http_self(h),
                   (unsigned long long)http_self(h));
    } else if (data_health_obstacle(s) != NULL) {
        alarms_see(alarms, ALARM_NO_QUORUM, NULL,
                   "this node acknowledges no messages, because %s; see the "
                   "alarm %s",
                   data_health_obstacle(s),
                   s->halted ? "cluster_conflict" : "data_fault");
    } else if (!s->lease && s->leader == 0 && s->ahead_node != 0) {
        alarms_see(alarms, ALARM_NO_QUORUM, NULL,
                   "there is no leader, and this node lacks data that node "
                   "%llu has; start the missing voters, and check the network",
                   (unsigned long long)s->ahead_node);
    } else if (!s->lease && s->leader == 0 && reaches_majority(s)) {
        alarms_see(alarms, ALARM_NO_QUORUM, NULL,
                   "this node is linked to a majority of the cluster, but has "
                   "no leader and acknowledges no messages; check the other "
                   "nodes' alarms and the network. A node without its data "
                   "cannot vote: attach its volume. Only if a majority of the "
                   "volumes is lost for good, run avocetctl cluster recover");
    } else if (!s->lease && !node_health_is_dropped(s, s->id)) {
        alarms_see(alarms, ALARM_NO_QUORUM, NULL,
                   "this node cannot reach a majority of the cluster and "
                   "acknowledges no messages; check the other nodes and the "
                   "network");
    }
    for (size_t i = 0; i < s->member_count; i++) {
        const struct cluster_member *m = &s->members[i];
        char scratch[32];
        bool self = m->id == http_self(h);
        const char *name = node_name(h, m->id, scratch);
        if ((self || m->linked) &&
            (s->stores.snapshot_no_space & CLUSTER_NODE_BIT(m->id)) != 0) {
            alarms_see(alarms, ALARM_SNAPSHOT_SPACE, name,
                       "node %s cannot catch up, because a snapshot does not "
                       "fit on its disk; free disk space there, or stop it, "
                       "run avocetd --rejoin, and delete the data that this "
                       "moves aside",
                       name);
        } else if (data_health_explains(s, m->id)) {
            continue;
        } else if (!m->live && !self && m->linked && !m->joining &&
                   !node_health_is_dropped(s, m->id)) {
            alarms_see(alarms, ALARM_NODE_DOWN, name,
                       "node %s is running but does not serve clients; it may "
                       "be catching up; check its alarms and its log",
                       name);
        } else if (!m->live && !self && !m->linked &&
                   !node_health_is_dropped(s, m->id)) {
            alarms_see(alarms, ALARM_NODE_DOWN, name,
                       "node %s at %s is unreachable; start it, or %sremove it "
                       "with: avocetctl cluster leave %llu",
                       name, m->address,
                       s->lease ? "" : "once there is a quorum again, ",
                       (unsigned long long)m->id);
        }
    }
}

static void check_clock(const struct http *h, struct alarms *alarms)
{
    int64_t ahead_ms =
        (int64_t)clock_wall_ms() - (int64_t)replica_date_ms(h->replica);
    if (h->clock.frozen) {
        alarms_see(
            alarms, ALARM_FROZEN, NULL,
            "the cluster is frozen after a restore: it refuses messages, and "
            "nothing fires, expires or is delivered; cancel outdated "
            "time-outs, then run: avocetctl cluster unfreeze");
    }
    if (h->clock.held_ms != 0) {
        char date[UNITS_TEXT_SIZE];
        alarms_see(alarms, ALARM_CLOCK_JUMP, NULL,
                   "%s %lld days, which the cluster has not counted: its date "
                   "is %s; correct the clocks, or if they are right, run: "
                   "avocetctl cluster confirm-time",
                   h->clock.held_outage_at_ms != 0
                       ? "the nodes' clocks show an outage of"
                       : "the nodes' clocks have jumped ahead by",
                   (long long)((h->clock.held_ms + DAY_MS / 2) / DAY_MS),
                   units_format_time(replica_date_ms(h->replica), date));
    } else if (h->status.lease && llabs(ahead_ms) > CLOCK_SKEW_MAX_MS) {
        alarms_see(alarms, ALARM_CLOCK, NULL,
                   "this host's clock is %lld s %s the cluster's; check its "
                   "time synchronization (NTP)",
                   llabs(ahead_ms) / 1000,
                   ahead_ms > 0 ? "ahead of" : "behind");
    }
}

static void check_certificate(void *alarms, const struct expiry *e)
{
    int64_t left_s = e->end_s - (int64_t)(clock_wall_ms() / 1000);
    char when[UNITS_TEXT_SIZE];
    if (left_s < (int64_t)CERTIFICATES_REMIND_DAYS * EXPIRY_DAY_S) {
        uint64_t end_ms = e->end_s > 0 ? (uint64_t)e->end_s * 1000 : 0;
        alarms_see(alarms, ALARM_CERTIFICATE, e->name,
                   "the certificate in %s %s at %s; renew it and reload",
                   e->name, left_s < 0 ? "expired" : "expires",
                   units_format_time(end_ms, when));
    }
}

/* ---- resources */

static const char *refusing_node(struct http *h, char scratch[32])
{
    uint64_t node = h->status.refusal_node;
    return node_name(h, node != 0 ? node : http_self(h), scratch);
}

static void check_disk(struct checks *c, struct http *h, struct alarms *alarms)
{
    const struct cluster_disk *disk = &h->status.disk;
    const struct backlog_status *backlog = &h->backlog;
    char scratch[32];
    if (h->status.full) {
        alarms_see(alarms, ALARM_DISK_FULL, NULL,
                   "the disk of node %s is full, so messages that must be "
                   "stored are refused; consume or purge backlogs, "
                   "remove delayed or retained messages, "
                   "free disk space, or raise storage_map_size%s",
                   refusing_node(h, scratch),
                   tenant_holders_text(&c->holders, QUOTA_DISK));
    }
    if (disk->low ||
        disk->available < disk->capacity / 100 * DISK_LOW_PERCENT) {
        alarms_see(alarms, ALARM_DISK_LOW, NULL,
                   "only %s of %s is available for %s; free disk space, or "
                   "raise storage_map_size%s",
                   SIZE_TEXT(disk->available), SIZE_TEXT(disk->capacity),
                   broker_config(h->broker)->data_dir,
                   tenant_holders_text(&c->holders, QUOTA_DISK));
    }
    if (backlog->disk_max != 0 &&
        backlog->disk_bytes >= backlog->disk_max / 100 * BACKLOG_HIGH_PERCENT) {
        alarms_see(alarms, ALARM_BACKLOG, NULL,
                   "backlogs use %s of max_queue_disk (%s); at the limit, "
                   "their publishers are refused and their time-outs wait; run "
                   "avocetctl slow and avocetctl groups to find the consumers "
                   "that are behind%s",
                   SIZE_TEXT(backlog->disk_bytes), SIZE_TEXT(backlog->disk_max),
                   tenant_holders_text(&c->holders, QUOTA_BACKLOG));
    }
}

static void check_memory(struct checks *c, struct http *h,
                         struct alarms *alarms)
{
    uint64_t used = budget_used();
    uint64_t limit = budget_limit();
    bool refused = rose_recently(
        &c->memory, counter_sum(COUNTER_DROPPED_MEMORY_FULL) +
                        counter_sum(COUNTER_CLIENT_REFUSED_MEMORY) +
                        counter_sum(COUNTER_CLIENT_CLOSED_MEMORY) +
                        counter_sum(COUNTER_SUBSCRIBE_REFUSED_MEMORY));
    char scratch[32];
    if (refused || used >= limit / 100 * BUDGET_RELAXED_PERCENT) {
        alarms_see(alarms, ALARM_MEMORY, NULL,
                   "this node uses %s of its memory limit of %s%s; raise "
                   "memory_limit, or remove retained messages and sessions%s",
                   SIZE_TEXT(used), SIZE_TEXT(limit),
                   refused ? ", and refused work for lack of memory in the "
                             "last minute"
                           : "",
                   tenant_holders_text(&c->holders, QUOTA_MEMORY));
    }
    if (h->status.refusal == CLUSTER_REFUSES_MEMORY) {
        alarms_see(alarms, ALARM_MEMORY_FULL, NULL,
                   "node %s is at its memory limit, so messages that must be "
                   "stored are refused; consumers continue; raise "
                   "memory_limit on that node%s",
                   refusing_node(h, scratch),
                   tenant_holders_text(&c->holders, QUOTA_MEMORY));
    }
}

static void check_files(struct alarms *alarms)
{
    struct rlimit files;
    uint64_t clients = counter_connected();
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 &&
        clients * 100 / FILES_HIGH_PERCENT > files.rlim_cur) {
        alarms_see(alarms, ALARM_FILES, NULL,
                   "clients use %llu of %llu file descriptors; raise the limit "
                   "(LimitNOFILE or ulimit -n)",
                   (unsigned long long)clients,
                   (unsigned long long)files.rlim_cur);
    }
}

/* ---- messages and clients */

static const char *discard_remedy(enum counter reason)
{
    if (reason == COUNTER_MESSAGES_MISADDRESSED) {
        return "correct the publisher's topic";
    }
    if (reason == COUNTER_MESSAGES_DELAYED_EMPTY) {
        return "an empty payload cancels a time-out, so give it a payload, or "
               "cancel with the delay 0";
    }
    if (reason == COUNTER_DELIVERY_DROPPED_OVERTAKEN) {
        return "raise the stream's retention, or add consumers; 'avocetctl "
               "streams show' marks a count that is only a bound";
    }
    if (reason == COUNTER_DROPPED_MESSAGE_SIZE) {
        return "send smaller messages, or raise message_size_limit";
    }
    return reason == COUNTER_DROPPED_QUOTA
               ? "delete retained messages, or raise their limit"
               : "check these consumers and their backlog limits";
}

static void check_discards(struct alarms *alarms)
{
    struct discard_record records[DISCARD_RECORDS_MAX];
    struct buf list = {0};
    size_t count = discard_list(clock_wall_ms() - RECENT_MS, records);
    size_t found = 0;
    for (size_t i = 0; i < count; i++) {
        const struct discard_record *r = &records[i];
        /* An operator who purges a queue needs no alarm about it. */
        if (r->reason == COUNTER_DELIVERY_DROPPED_DRAINED ||
            r->reason == COUNTER_SHARED_QOS0_MISSED || /* see group_alarms.c */
            ++found > DISCARDS_NAMED) {
            continue;
        }
        buf_printf(&list, "%s%llu for \"%s\" (%s)", found > 1 ? ", " : "",
                   (unsigned long long)r->count,
                   log_escape((char[QUEUE_NAME_SHOWN_MAX]){0},
                              QUEUE_NAME_SHOWN_MAX, r->queue, r->queue_len),
                   counter_name(r->reason));
    }
    if (found > DISCARDS_NAMED) {
        buf_printf(&list, ", and %zu more in the log", found - DISCARDS_NAMED);
    }
    if (found > 0) {
        alarms_see(alarms, ALARM_DROPS, NULL,
                   "messages were discarded: %.*s; %s", (int)list.len,
                   (const char *)list.data, discard_remedy(records[0].reason));
    }
    buf_close(&list);
}

static const char *read_depth_bound(struct reader *in)
{
    return reader_u8(in) == BOUND_AT_MOST ? "at most " : "";
}

static void check_groups(const struct checks *c, struct alarms *alarms)
{
    struct reader in = reader_of(buf_bytes(&c->stalled));
    while (reader_left(&in) > 0) {
        struct bytes name = reader_blob(&in);
        const char *text = BYTES_TEXT(name);
        unsigned long long waiting = reader_u64(&in);
        unsigned long long online = reader_u64(&in);
        alarms_see(alarms, ALARM_GROUP_STALLED, text,
                   "group \"%s\" makes no progress (waiting: %s%llu, consumers "
                   "online: %llu); check that the consumers acknowledge, and "
                   "set ack_timeout_s and max_deliveries",
                   text, read_depth_bound(&in), waiting, online);
    }
}

static void check_sinks(const struct checks *c, struct alarms *alarms)
{
    struct reader in = reader_of(buf_bytes(&c->sinks));
    while (reader_left(&in) > 0) {
        bool rejects = reader_u8(&in) == ALARM_SINK_REJECTING;
        struct bytes name = reader_blob(&in);
        struct bytes error = reader_blob(&in);
        const char *text = BYTES_TEXT(name);
        unsigned long long count = reader_u64(&in);
        if (rejects) {
            alarms_see(alarms, ALARM_SINK_REJECTING, text,
                       "the last %llu messages of sink \"%s\" became dead "
                       "letters; correct the cause and replay them: %.*s",
                       count, text, (int)error.len, (const char *)error.p);
        } else {
            alarms_see(alarms, ALARM_SINK_FAILING, text,
                       "sink \"%s\" cannot deliver and keeps retrying "
                       "(backlog: %s%llu); check its destination: %.*s",
                       text, read_depth_bound(&in), count, (int)error.len,
                       (const char *)error.p);
        }
    }
}

static void check_delayed(const struct checks *c, struct alarms *alarms)
{
    if (c->delayed.len > 0) {
        alarms_see(alarms, ALARM_DELAYED_FULL, NULL, "%.*s",
                   (int)c->delayed.len, (const char *)c->delayed.data);
    }
}

static void check_blocked_keys(const struct http *h, struct alarms *alarms)
{
    const struct backlog_status *b = &h->backlog;
    if (b->key_lanes > 0 && b->key_lanes >= b->key_lanes_max) {
        alarms_see(alarms, ALARM_BLOCKED_KEYS, NULL,
                   "%llu keys of groups and sinks wait on disk, so further "
                   "ones may hold up unrelated keys; repair their consumers "
                   "or raise max_queue_memory",
                   (unsigned long long)b->key_lanes);
    }
}

static void check_dedup(struct checks *c, const struct http *h,
                        struct alarms *alarms)
{
    const struct backlog_status *b = &h->backlog;
    if (b->dedup_keys > 0 &&
        b->dedup_keys * 100 >= b->dedup_max * DEDUP_HIGH_PERCENT) {
        alarms_see(alarms, ALARM_DEDUP_HIGH, NULL,
                   "%llu of %llu deduplication keys are in use, and new keys "
                   "are refused at the limit; raise max_dedup_keys or shorten "
                   "duplicate_window%s",
                   (unsigned long long)b->dedup_keys,
                   (unsigned long long)b->dedup_max,
                   tenant_holders_text(&c->holders, QUOTA_KEYS));
    }
}

static void check_authentication(struct checks *c, struct alarms *alarms)
{
    if (rose_recently(&c->authentication,
                      counter_sum(COUNTER_AUTHENTICATION_UNAVAILABLE))) {
        alarms_see(alarms, ALARM_AUTHENTICATION, NULL,
                   "an authentication backend was unavailable in the last "
                   "minute, so clients were refused with \"server "
                   "unavailable\"; the log names the plugin and the cause");
    }
}

static void report_finding(void *alarms, enum finding kind, const char *name,
                           const char *message)
{
    static const enum alarm_kind kinds[] = {
        [FINDING_USAGE] = ALARM_USAGE_MISTAKE,
        [FINDING_UNENFORCED] = ALARM_UNENFORCED,
        [FINDING_DISCARD] = ALARM_DROPS,
        [FINDING_STALL] = ALARM_BRIDGE_STALLED};
    alarms_see(alarms, kinds[kind], name, "%s", message);
}

/* ---- figures of the state machine, which the next run uses */

struct sample {
    struct group_walk walk;
    size_t stalled_count, group_findings;
    struct buf members; /* see group_alarms_sample_group() */
    struct checks *checks;
    struct backlog_status backlog;
    struct timeout_checks timeouts;
    struct buf stalled, groups, sinks, delayed;
    struct undelivered undelivered;
    struct buf zones;
    struct pair zone_cursor;
    bool delayed_was_full;
};

static void sample_group(struct group_walk *w, struct group *g)
{
    struct sample *s = (struct sample *)w;
    /* group_is_stalled() tracks progress, so it must see every group. */
    if (group_is_stalled(g, w->now_ms) &&
        s->stalled_count++ < STALLED_GROUPS_MAX) {
        struct buf name = {0};
        groups_full(&name, g);
        buf_add_blob(&s->stalled, buf_bytes(&name));
        buf_add_u64(&s->stalled, group_depth(g));
        buf_add_u64(&s->stalled, g->online);
        buf_add_u8(&s->stalled, (uint8_t)group_depth_bound(g));
        buf_close(&name);
    }
    group_alarms_sample_group(&s->members, g, &s->group_findings);
}

static void sample_letters(struct group_walk *w, const struct lane *lane)
{
    struct sample *s = (struct sample *)w;
    undelivered_sample_letters(&s->undelivered, w->machine, lane, w->now_ms);
}

static void sample_sink(void *ctx, struct bytes name,
                        const struct sink_record *record)
{
    struct sample *s = ctx;
    const struct http *h = s->walk.job.http;
    const struct sink_status status =
        sinks_status(broker_sinks(h->broker), name);
    if (status.state == SINK_RETRYING) {
        buf_add_u8(&s->sinks, ALARM_SINK_FAILING);
        buf_add_blob(&s->sinks, name);
        buf_add_blob(&s->sinks, bytes_str(status.error));
        const struct group *g = sink_group(replica_machine(h->replica), name);
        buf_add_u64(&s->sinks, group_depth(g));
        buf_add_u8(&s->sinks, (uint8_t)group_depth_bound(g));
    }
    if (sink_is_rejecting(&status)) {
        buf_add_u8(&s->sinks, ALARM_SINK_REJECTING);
        buf_add_blob(&s->sinks, name);
        buf_add_blob(&s->sinks, bytes_str(status.rejection));
        buf_add_u64(&s->sinks, status.rejections);
    }
}

static void describe_owner(struct buf *out, struct delayed_owner owner)
{
    if (owner.name.len == 0) {
        buf_add_str(out, owner.api ? "the HTTP API" : "anonymous clients");
        return;
    }
    buf_printf(out, "%s \"%s\"", owner.api ? "API caller" : "user",
               log_escape((char[QUEUE_NAME_SHOWN_MAX]){0}, QUEUE_NAME_SHOWN_MAX,
                          owner.name.p, owner.name.len));
}

/* Messages fire all the time, so the count may touch the limit only briefly. */
static void sample_delayed(struct sample *s, struct machine *m)
{
    struct delayed *delayed = machine_delayed(m);
    uint64_t peak = delayed_reset_peak(delayed);
    uint64_t max = 0;
    if (!text_number(machine_setting(m, bytes_str("delayed_max")), &max) ||
        max == 0 ||
        (peak < max &&
         (!s->delayed_was_full || peak * 100 / DELAYED_LOW_PERCENT < max))) {
        return;
    }
    struct delayed_share top[DELAYED_OWNERS_NAMED];
    size_t count =
        delayed_owners_top(delayed_owners(delayed), top, DELAYED_OWNERS_NAMED);
    buf_printf(&s->delayed,
               "max_delayed_messages (%llu) was reached, which refuses new "
               "delayed messages of all users",
               (unsigned long long)max);
    for (size_t i = 0; i < count; i++) {
        buf_add_str(&s->delayed, i == 0 ? "; most are held by " : ", ");
        describe_owner(&s->delayed, top[i].owner);
        buf_printf(&s->delayed, " (%llu)", (unsigned long long)top[i].count);
    }
    buf_add_str(&s->delayed, "; raise the limit, or run: avocetctl delayed "
                             "cancel --username NAME");
}

static void sample_run(void *owner, struct job *j)
{
    struct sample *s = (struct sample *)j;
    backlog_status(replica_machine(owner), &s->backlog);
    group_alarms_sample(&s->groups, replica_machine(owner),
                        replica_now_ms(owner));
    buf_add(&s->groups, s->members.data, s->members.len);
    buf_close(&s->members);
    sink_each(replica_machine(owner), sample_sink, s);
    undelivered_sample(&s->undelivered, replica_machine(owner));
    tenant_alarms_sample(&s->undelivered.alarms, replica_machine(owner),
                         replica_now_ms(owner));
    sample_delayed(s, replica_machine(owner));
    mistakes_sample_zones(&s->zones, machine_delayed(replica_machine(owner)),
                          &s->zone_cursor);
    timeout_checks_sample(&s->timeouts, replica_machine(owner),
                          replica_now_ms(owner));
}

static void sample_done(struct request *q, struct job *j)
{
    struct sample *s = (struct sample *)j;
    j->http->backlog = s->backlog;
    buf_close(&s->checks->stalled);
    s->checks->stalled = s->stalled;
    buf_close(&s->checks->groups);
    s->checks->groups = s->groups;
    buf_close(&s->checks->sinks);
    s->checks->sinks = s->sinks;
    buf_close(&s->checks->undelivered);
    s->checks->undelivered = s->undelivered.alarms;
    buf_close(&s->checks->delayed);
    s->checks->delayed = s->delayed;
    timeout_checks_close(&s->checks->timeouts);
    s->checks->timeouts = s->timeouts;
    if (mistakes_check_zones(buf_bytes(&s->zones))) {
        s->checks->zone_cursor = s->zone_cursor;
    }
    buf_close(&s->zones);
    s->checks->sampling = false;
}

static const struct group_walk_steps sample_steps = {
    .visit = sample_group,
    .visit_letters = sample_letters,
    .finish = sample_run,
    .done = sample_done,
};

void checks_run(struct checks *c, struct http *h, struct alarms *alarms)
{
    check_cluster(h, alarms);
    node_health_check(h, alarms);
    data_health_check(h, alarms);
    check_clock(h, alarms);
    expiry_each(check_certificate, alarms);
    check_disk(c, h, alarms);
    check_memory(c, h, alarms);
    check_files(alarms);
    check_discards(alarms);
    check_groups(c, alarms);
    group_alarms_check(buf_bytes(&c->groups), alarms);
    silence_check(&c->silence, h, alarms);
    check_sinks(c, alarms);
    undelivered_check(buf_bytes(&c->undelivered), alarms);
    check_delayed(c, alarms);
    check_blocked_keys(h, alarms);
    check_dedup(c, h, alarms);
    timeout_checks_report(&c->timeouts, alarms);
    check_authentication(c, alarms);
    mistakes_check(&c->mistakes, report_finding, alarms);
    tenant_holders_refresh(&c->holders, h);
    if (!c->sampling) {
        struct sample *s = mem_zalloc(1, sizeof *s);
        s->checks = c;
        s->zone_cursor = c->zone_cursor;
        s->delayed_was_full = c->delayed.len > 0;
        c->sampling = true;
        group_walk_start(h, NULL, &s->walk, &sample_steps);
    }
}
