#include "admin/http/monitoring/checks/resources.h"

#include "admin/http/core/node_names.h"
#include "base/budget.h"
#include "base/counter.h"
#include "base/units.h"

#include <sys/resource.h>

#define DISK_LOW_PERCENT   10u
#define FILES_HIGH_PERCENT 90u
#define DEDUP_HIGH_PERCENT 90u

#define SIZE_TEXT(bytes) units_format_size(bytes, (char[UNITS_TEXT_SIZE]){0})

/* Has one begun since the previous check? It may have ended already. */
static bool has_begun(const struct cluster_shortages *shortages, uint64_t *seen)
{
    bool is_new = shortages->count != *seen;
    *seen = shortages->count;
    return is_new;
}

static void report_full_disks(struct resource_checks *c, struct http *h,
                              struct findings *out)
{
    uint64_t nodes = h->status.disk_shortages.nodes;
    struct buf names = {0};
    char scratch[32];
    CLUSTER_FOREACH_NODE (id, nodes) {
        buf_printf(&names, "%s%s", names.len > 0 ? ", " : "",
                   node_name(h, id, scratch));
    }
    buf_add_u8(&names, 0);
    /* Data that fits into the reserve has not filled a disk. */
    const struct cluster_disk *disk = &h->status.disk;
    bool is_large = disk->used > disk->reserve;
    bool are_several = (nodes & (nodes - 1)) != 0;
    struct finding *f = findings_add(
        out, ALARM_DISK_FULL, NO_SUBJECT,
        "node%s %s %s out of disk space or at storage_map_size, so messages "
        "that must be stored are refused; a node's data takes %s%s",
        are_several ? "s" : "", (const char *)names.data,
        are_several ? "are" : "is", SIZE_TEXT(disk->used),
        is_large ? tenant_holders_text(&c->holders, QUOTA_DISK) : "");
    buf_close(&names);
    finding_advise(f, "free or add disk space; if the disk has space, raise "
                      "storage_map_size and restart one node at a time");
    if (is_large) {
        finding_advise(f, "or consume or purge backlogs, or remove delayed or "
                          "retained messages, or dead letters");
    }
}

static void check_disk(struct resource_checks *c, struct http *h,
                       struct findings *out)
{
    const struct cluster_disk *disk = &h->status.disk;
    if (has_begun(&h->status.disk_shortages, &c->disk_shortages) ||
        h->status.refusal == CLUSTER_REFUSES_DISK) {
        report_full_disks(c, h, out);
    }
    if (disk->low ||
        disk->available < disk->capacity / 100 * DISK_LOW_PERCENT) {
        struct finding *f = findings_add(
            out, ALARM_DISK_LOW, NO_SUBJECT,
            "only %s of %s is available for %s%s", SIZE_TEXT(disk->available),
            SIZE_TEXT(disk->capacity), broker_config(h->broker)->data_dir,
            tenant_holders_text(&c->holders, QUOTA_DISK));
        finding_advise(f, "free disk space, or raise storage_map_size");
        if (disk->low) {
            finding_caused_by(f, ALARM_DISK_FULL, NO_SUBJECT);
        }
    }
}

/* Has this node lately refused work for lack of its own memory? It also refuses
 * while another node is full. The status that tells is as old as the previous
 * check, so this takes that check's count. */
static bool has_refused(struct resource_checks *c, bool another_is_full)
{
    uint64_t count = c->refusals;
    c->refusals = counter_sum(COUNTER_DROPPED_MEMORY_FULL) +
                  counter_sum(COUNTER_CLIENT_REFUSED_MEMORY) +
                  counter_sum(COUNTER_CLIENT_CLOSED_MEMORY) +
                  counter_sum(COUNTER_SUBSCRIBE_REFUSED_MEMORY);
    if (another_is_full || c->another_was_full) {
        c->memory.count = count;
    }
    c->another_was_full = another_is_full;
    return counter_rose(&c->memory, count, alarm_kinds[ALARM_MEMORY].lasts_ms);
}

static void check_memory(struct resource_checks *c, struct http *h,
                         struct findings *out)
{
    uint64_t used = budget_used();
    uint64_t limit = budget_limit();
    const struct cluster_shortages *shortages = &h->status.memory_shortages;
    bool is_full = has_begun(shortages, &c->memory_shortages) ||
                   h->status.refusal == CLUSTER_REFUSES_MEMORY;
    bool is_cause = shortages->nodes == CLUSTER_NODE_BIT(http_self(h));
    bool refused = has_refused(c, is_full && !is_cause);
    if (refused || used >= limit / 100 * BUDGET_RELAXED_PERCENT) {
        struct finding *f = findings_add(
            out, ALARM_MEMORY, NO_SUBJECT,
            "this node uses %s of its memory limit of %s%s%s", SIZE_TEXT(used),
            SIZE_TEXT(limit),
            refused ? ", and refused work for lack of memory in the "
                      "last minute"
                    : "",
            tenant_holders_text(&c->holders, QUOTA_MEMORY));
        finding_advise(
            f, "raise memory_limit, or remove retained messages and sessions");
        if (is_cause) {
            finding_caused_by(f, ALARM_MEMORY_FULL, NO_SUBJECT);
        }
    }
    if (is_full) {
        uint64_t node = (uint64_t)__builtin_ctzll(shortages->nodes);
        char scratch[32];
        struct finding *f =
            findings_add(out, ALARM_MEMORY_FULL, NO_SUBJECT,
                         "node %s is at its memory limit, so messages that "
                         "must be stored are refused; consumers continue%s",
                         node_name(h, node, scratch),
                         tenant_holders_text(&c->holders, QUOTA_MEMORY));
        finding_advise(f, "raise memory_limit in that node's configuration "
                          "file and reload it, or remove retained messages "
                          "and sessions");
    }
}

static void check_files(struct findings *out)
{
    struct rlimit files;
    uint64_t clients = counter_connected();
    if (getrlimit(RLIMIT_NOFILE, &files) == 0 &&
        clients * 100 / FILES_HIGH_PERCENT > files.rlim_cur) {
        struct finding *f = findings_add(
            out, ALARM_FILES, NO_SUBJECT,
            "clients use %llu of %llu file descriptors",
            (unsigned long long)clients, (unsigned long long)files.rlim_cur);
        finding_advise(f, "raise the limit (LimitNOFILE or ulimit -n)");
    }
}

static void check_blocked_keys(const struct http *h, struct findings *out)
{
    const struct backlog_status *b = &h->backlog;
    if (b->key_lanes > 0 && b->key_lanes >= b->key_lanes_max) {
        struct finding *f =
            findings_add(out, ALARM_BLOCKED_KEYS, NO_SUBJECT,
                         "%llu keys of groups and sinks wait on disk, so "
                         "further ones may hold up unrelated keys",
                         (unsigned long long)b->key_lanes);
        finding_advise(f, "repair their consumers or raise max_queue_memory");
    }
}

static void check_dedup(struct resource_checks *c, const struct http *h,
                        struct findings *out)
{
    const struct backlog_status *b = &h->backlog;
    if (b->dedup_keys > 0 &&
        b->dedup_keys * 100 >= b->dedup_max * DEDUP_HIGH_PERCENT) {
        struct finding *f = findings_add(
            out, ALARM_DEDUP_HIGH, NO_SUBJECT,
            "%llu of %llu deduplication keys are in use, and new keys are "
            "refused at the limit%s",
            (unsigned long long)b->dedup_keys, (unsigned long long)b->dedup_max,
            tenant_holders_text(&c->holders, QUOTA_KEYS));
        finding_advise(f, "shorten duplicate_window, or raise max_dedup_keys");
        finding_command(f, "avocetctl config set max_dedup_keys=%llu",
                        2 * (unsigned long long)b->dedup_max);
    }
}

void resources_check(struct resource_checks *c, struct http *h,
                     struct findings *out)
{
    check_disk(c, h, out);
    backlogs_check(&c->backlogs, h, &c->holders, out);
    check_memory(c, h, out);
    check_files(out);
    check_blocked_keys(h, out);
    check_dedup(c, h, out);
    tenant_holders_refresh(&c->holders, h);
}

void resource_checks_close(struct resource_checks *c)
{
    tenant_holders_close(&c->holders);
}
