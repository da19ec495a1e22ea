#include "broker/replica/bounds.h"

#include "base/saturating.h"
#include "broker/replica/bound_rules.h"
#include "broker/replica/internal.h"
#include "broker/state/backlog/space_forecast.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/settings.h"
#include "broker/state/routing/letter_threshold.h"

#include <inttypes.h>
#include <stdio.h>

#define REVIEW_INTERVAL_MS 1000U

#define DISK_SETTING    "queue_disk_auto"
#define HEADS_SETTING   "queue_memory_auto"
#define CEILING_SETTING "queue_disk_ceiling"
#define FITTED_SETTING  "queue_disk_voters"
#define SCALE_SETTING   "queue_disk_scale"

/* A node with a replaced disk departs too: it catches up as a standby. */
void replica_bounds_step(struct replica *r)
{
    struct replica_bounds *b = &r->bounds;
    uint64_t voters = cluster_stores(r->cluster)->voters;
    b->departed = voters != 0 ? b->departed | (b->voters & ~voters) : 0;
    b->voters = voters;
    enum cluster_refusal refusal = cluster_refusal(r->cluster);
    if (!replica_leads(r)) {
        letter_threshold_restart(r->machine);
    } else if (refusal != CLUSTER_ACCEPTS) {
        letter_threshold_spare(r->machine, UINT64_MAX);
    }
}

static bool deletes(const void *machine, uint64_t disk)
{
    const struct space_forecast f = space_forecast_at(machine, disk);
    return f.letter_bytes > 0 || f.stream_bytes > 0;
}

/* False if too little is known. A new leader waits until a majority has
 * reported its free space. */
static bool gather(struct replica *r, struct bound_facts *out)
{
    const struct cluster_stores *stores = cluster_stores(r->cluster);
    struct cluster_status status;
    cluster_status(r->cluster, &status);
    *out = (struct bound_facts){.voters = stores->voters,
                                .departed = r->bounds.departed,
                                .least_storage = status.storage_capacity,
                                .least_memory = status.memory_capacity,
                                .usable = stores->usable_min,
                                .stored = space_stored_bytes(r->machine),
                                .deletes = deletes,
                                .ctx = r->machine};
    CLUSTER_FOREACH_NODE (id, stores->voters) {
        out->storage[id] = cluster_report_of(r->cluster, id)->storage_capacity;
        out->memory[id] = cluster_report_of(r->cluster, id)->memory_capacity;
        if (out->storage[id] != 0) {
            out->least_storage = min_u64(out->least_storage, out->storage[id]);
            out->current |= stores->reporting & CLUSTER_NODE_BIT(id);
        }
    }
    for (size_t i = 0; i < status.member_count; i++) {
        const struct cluster_member *member = &status.members[i];
        out->has_standby |=
            !member->voter && !member->replica && !member->leaving;
    }
    return out->voters != 0 && out->least_storage != 0 && out->usable != 0;
}

struct changes {
    const struct machine *machine;
    struct buf commands;
    uint32_t count;
};

static void add_setting(struct changes *c, const char *name, const char *text)
{
    command_encode(&c->commands, &(struct command){.type = COMMAND_SETTING,
                                                   .setting = {
                                                       bytes_str(name),
                                                       bytes_str(text),
                                                   }});
    c->count++;
}

static void change(struct changes *c, const char *name, uint64_t value)
{
    if (value == 0 || value == settings_number(c->machine, name)) {
        return;
    }
    char text[24];
    (void)snprintf(text, sizeof text, "%" PRIu64, value);
    add_setting(c, name, text);
}

/* All changes go into one entry. */
static void submit(struct replica *r, struct changes *c)
{
    if (c->count > 0) {
        r->bounds.in_flight++;
        replica_propose_part(r, REPLICA_PART_DUTY, buf_bytes(&c->commands),
                             c->count, &r->bounds.in_flight, NULL);
    }
    buf_close(&c->commands);
}

static void propose(struct replica *r, const struct bounds *next)
{
    struct changes c = {.machine = r->machine};
    change(&c, DISK_SETTING, next->disk);
    change(&c, CEILING_SETTING, next->ceiling);
    change(&c, FITTED_SETTING, next->fitted);
    change(&c, HEADS_SETTING, next->heads);
    change(&c, ENDED_MEMORY_SETTING, next->names);
    change(&c, ENDED_DISK_SETTING, next->names_disk);
    change(&c, DEDUP_MEMORY_SETTING, next->keys);
    uint16_t percent = cluster_stores(r->cluster)->page_percent;
    change(&c, SCALE_SETTING, percent != 0 ? percent : BACKLOG_SCALE_MIN);
    submit(r, &c);
}

/* A new leader keeps the stored value until a majority has reported. */
static void propose_fullness(struct replica *r)
{
    bool is_full = cluster_refusal(r->cluster) == CLUSTER_REFUSES_DISK;
    if (cluster_stores(r->cluster)->usable_min != 0 &&
        is_full != backlog_disks_are_full(r->machine)) {
        struct changes c = {.machine = r->machine};
        add_setting(&c, FULL_DISKS_SETTING, is_full ? "1" : "");
        submit(r, &c);
    }
}

static bool is_due(const struct replica_bounds *b,
                   const struct cluster_stores *stores, uint64_t now_ms)
{
    return now_ms >= b->due_ms || stores->reporting != b->reviewed.reporting ||
           stores->usable_min != b->reviewed.usable_min ||
           stores->page_percent != b->reviewed.page_percent;
}

/* A review starts from the stored values, so it waits for the last one's. */
void replica_bounds_lead(struct replica *r, uint64_t now_ms)
{
    struct replica_bounds *b = &r->bounds;
    const struct cluster_stores *stores = cluster_stores(r->cluster);
    replica_bounds_step(r);
    if (b->in_flight == 0) {
        propose_fullness(r);
    }
    if (b->in_flight > 0 || !is_due(b, stores, now_ms)) {
        return;
    }
    b->reviewed = *stores;
    b->due_ms = now_ms + REVIEW_INTERVAL_MS;
    struct bound_facts facts;
    if (!gather(r, &facts)) {
        return;
    }
    const struct machine *m = r->machine;
    const struct bounds old = {.disk = settings_number(m, DISK_SETTING),
                               .names =
                                   settings_number(m, ENDED_MEMORY_SETTING),
                               .ceiling = settings_number(m, CEILING_SETTING),
                               .fitted = settings_number(m, FITTED_SETTING)};
    const struct bounds next = bounds_next(&old, &facts);
    b->departed = 0;
    propose(r, &next);
}
