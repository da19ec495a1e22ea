#include "broker/state/routing/letter_threshold.h"

#include "base/saturating.h"
#include "broker/state/ground/store/lanes_named.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/letters.h"

#include <string.h>

#define STEP_DIVISOR 16U
/* Long enough for the checkpoints that follow a fall of the bound. */
#define RESCALE_MS 300000U
/* Trimming must begin in time to protect the backlogs of offline sessions. */
#define SPARED_PERCENT_MAX(m) (letters_trim_percent(m) + 5)

static uint64_t percent_of_bound(const struct machine *m, uint64_t percent)
{
    uint64_t bound = backlog_disk_max(m);
    return bound == 0 ? UINT64_MAX : bound / 100 * percent;
}

void letter_threshold_restart(struct machine *m)
{
    const struct letter_threshold *t = &m->letter_threshold;
    m->letter_threshold = (struct letter_threshold){.ceiling = t->ceiling,
                                                    .heads_max = t->heads_max};
    memset(m->letters_caps, 0, sizeof m->letters_caps);
}

/* When the limit of the heads falls, they move to disk, which must not displace
 * dead letters. Returns the size to which the threshold may rise for them. */
static uint64_t review_heads(struct machine *m, uint64_t used)
{
    struct letter_threshold *t = &m->letter_threshold;
    uint64_t max = backlog_memory_max(m);
    if (max < t->heads_max) {
        uint64_t threshold = t->page_bytes != 0 ? t->page_bytes : used;
        t->ceiling = max_u64(t->ceiling, threshold) +
                     backlog_page_bytes(m, t->heads_max);
    }
    t->heads_max = max;
    uint64_t ceiling = t->ceiling;
    if (ceiling != 0 && !backlog_wants_shelving(m)) {
        t->ceiling = 0;
    }
    return ceiling;
}

/* After a fall of the bound, the pages are measured again, or for the first
 * time. A new scale is then no new data, so the threshold changes with it. */
static void review_bound(struct machine *m, uint64_t now_ms)
{
    struct letter_threshold *t = &m->letter_threshold;
    uint64_t share = percent_of_bound(m, letters_trim_percent(m));
    uint64_t scale = backlog_page_bytes(m, 100);
    if (share < t->share) {
        letter_threshold_restart(m);
        t->rescales_until_ms = now_ms + RESCALE_MS;
    } else if (now_ms < t->rescales_until_ms && scale != t->scale) {
        t->page_bytes = (t->page_bytes / t->scale + 1) * scale;
    }
    t->share = share;
    t->scale = scale;
}

bool letter_threshold_review(struct machine *m, uint64_t now_ms)
{
    struct letter_threshold *t = &m->letter_threshold;
    review_bound(m, now_ms);
    uint64_t used = quota_disk_use(m->quotas);
    uint64_t before = t->page_bytes;
    /* Trimming rounds up. If the size followed that too, each new dead letter
     * would displace more than one. */
    bool stays = before != 0 && before - before / STEP_DIVISOR < used;
    uint64_t kept =
        max_u64(stays ? before : used, min_u64(used, review_heads(m, used)));
    t->page_bytes = max_u64(t->share, kept);
    bool is_high = t->page_bytes > percent_of_bound(m, SPARED_PERCENT_MAX(m));
    if (is_high && !t->is_high) {
        t->inherited_bytes = lanes_named_bytes(m->lanes);
    }
    t->is_high = is_high;
    return is_high || used > t->page_bytes;
}

/* Otherwise a backlog that fills the bound could turn into dead letters, which
 * would block publishers and time-outs until they expire. */
void letter_threshold_limit_growth(struct machine *m)
{
    struct letter_threshold *t = &m->letter_threshold;
    if (!t->is_high) {
        return;
    }
    uint64_t growth =
        saturating_sub(lanes_named_bytes(m->lanes), t->inherited_bytes);
    if (growth > 0) {
        uint64_t without = saturating_sub(quota_disk_use(m->quotas),
                                          backlog_page_bytes(m, growth));
        uint64_t least = percent_of_bound(m, SPARED_PERCENT_MAX(m));
        t->page_bytes = min_u64(t->page_bytes, max_u64(without, least));
    }
}

void letter_threshold_spare(struct machine *m, uint64_t growth_bytes)
{
    struct letter_threshold *t = &m->letter_threshold;
    uint64_t max = min_u64(quota_disk_use(m->quotas),
                           percent_of_bound(m, SPARED_PERCENT_MAX(m)));
    if (t->page_bytes != 0 && t->page_bytes < max) {
        t->page_bytes += min_u64(growth_bytes, max - t->page_bytes);
    }
}

uint64_t letter_threshold_excess(const struct machine *m)
{
    return saturating_sub(quota_disk_use(m->quotas),
                          m->letter_threshold.page_bytes);
}
