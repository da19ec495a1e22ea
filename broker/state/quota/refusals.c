#include "broker/state/quota/refusals.h"

#include "base/hash.h"
#include "base/log.h"
#include "base/units.h"
#include "broker/mqtt/topic.h"

#include <inttypes.h>

static uint64_t hash_of(struct holder_id id)
{
    return hash_bytes(id.name.p, id.name.len) + id.kind;
}

static struct quota_refusal *record_of(struct quota_refusals *all,
                                       struct holder_id tenant,
                                       enum quota_bound bound)
{
    uint64_t hash = hash_of(tenant);
    struct quota_refusal *stalest = all->records;
    for (size_t i = 0; i < all->count; i++) {
        struct quota_refusal *r = &all->records[i];
        if (r->tenant == hash && r->bound == bound) {
            return r;
        }
        stalest = r->last_ms < stalest->last_ms ? r : stalest;
    }
    struct quota_refusal *r =
        all->count < QUOTA_REFUSALS_MAX ? &all->records[all->count++] : stalest;
    *r = (struct quota_refusal){.tenant = hash, .bound = bound};
    (void)quota_label(tenant, r->label);
    return r;
}

void quota_refusals_note(struct quota_refusals *all, struct holder_id tenant,
                         enum quota_bound bound, struct quota_gauge gauge,
                         uint64_t now_ms)
{
    struct quota_refusal *r = record_of(all, tenant, bound);
    r->gauge = gauge;
    r->connection_limit = NULL;
    r->count++;
    r->last_ms = now_ms > all->now_ms ? now_ms : all->now_ms;
    all->latest = r;
}

void quota_refusals_note_connections(struct quota_refusals *all,
                                     struct bytes user, const char *limit,
                                     uint32_t bound, uint64_t now_ms)
{
    const struct holder_id login = holder_login(false, user);
    quota_refusals_note(all, login, QUOTA_SESSIONS,
                        (struct quota_gauge){bound, bound, QUOTA_OF_SHARE},
                        now_ms);
    record_of(all, login, QUOTA_SESSIONS)->connection_limit = limit;
    all->latest = NULL;
}

uint64_t quota_refusals_of(const struct quota_refusals *all,
                           struct holder_id tenant)
{
    uint64_t hash = hash_of(tenant);
    uint64_t count = 0;
    for (size_t i = 0; i < all->count; i++) {
        count += all->records[i].tenant == hash ? all->records[i].count : 0;
    }
    return count;
}

const char *quota_label(struct holder_id tenant, char out[QUOTA_LABEL_SIZE])
{
    struct bytes name = tenant.name;
    if (name.len == 0) {
        name =
            bytes_str(tenant.kind == HOLDER_USER ? "(anonymous)" : "(unknown)");
    }
    return log_escape(out, QUOTA_LABEL_SIZE, name.p, name.len);
}

void quota_put_amount(struct buf *out, enum quota_bound bound, uint64_t amount)
{
    char size[UNITS_TEXT_SIZE];
    if (quota_bounds[bound].is_bytes) {
        buf_add_str(out, units_format_size(amount, size));
    } else {
        buf_printf(out, "%" PRIu64, amount);
    }
}

/* A declared queue that names no tenant counts as one. */
static bool is_queue(const struct quota_refusal *refusal)
{
    struct bytes label = bytes_str(refusal->label);
    return refusal->bound == QUOTA_BACKLOG &&
           (topic_starts_with(label, "$queue") ||
            topic_starts_with(label, "$share"));
}

char *quota_refusal_text(const struct quota_refusal *refusal)
{
    const struct quota_bound_info *info = &quota_bounds[refusal->bound];
    enum quota_source source = refusal->gauge.source;
    struct buf text = {0};
    if (source != QUOTA_OF_LIMIT && is_queue(refusal)) {
        buf_printf(&text, "queue \"%s\" is at its share of %s (",
                   refusal->label, info->shared);
    } else if (source == QUOTA_OF_BACKLOG) {
        buf_printf(
            &text, "one backlog of tenant \"%s\" is at its share of %s (",
            refusal->label, info->limit != NULL ? info->limit : info->shared);
    } else if (source == QUOTA_OF_LIMIT) {
        buf_printf(&text, "tenant \"%s\" is at its %s (", refusal->label,
                   info->limit);
    } else {
        buf_printf(&text, "tenant \"%s\" is at its share of %s (",
                   refusal->label,
                   refusal->connection_limit != NULL ? refusal->connection_limit
                                                     : info->shared);
    }
    quota_put_amount(&text, refusal->bound, refusal->gauge.bound);
    if (source == QUOTA_OF_CLUSTER && refusal->bound == QUOTA_BACKLOG) {
        buf_add_str(&text, " for all backlogs together");
    }
    buf_add(&text, ")", sizeof ")");
    return (char *)text.data;
}
