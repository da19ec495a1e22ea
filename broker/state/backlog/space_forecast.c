#include "broker/state/backlog/space_forecast.h"

#include "base/saturating.h"
#include "broker/state/ground/ended/ended.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/routing/letters_private.h"

#include <assert.h>

uint64_t space_stored_bytes(const struct machine *m)
{
    struct backlog_status status;
    backlog_status(m, &status);
    return quota_total(m->quotas, QUOTA_DISK, NULL) + status.memory_bytes +
           status.ended_names * ENDED_NAME_BYTES +
           status.dedup_keys * DEDUP_KEY_BYTES;
}

uint64_t space_resident_bytes(const struct machine *m)
{
    return quota_total(m->quotas, QUOTA_MEMORY, NULL) +
           bodies_queued_bytes(m->bodies);
}

/* ---- another bound */

struct forecasting {
    const struct machine *m;
    uint64_t disk_max;
    struct space_forecast result;
};

static void forecast_stream(void *ctx, const struct stream_info *s)
{
    struct forecasting *f = ctx;
    if (s->built_in) {
        f->result.history_bytes +=
            saturating_sub(s->bytes, stream_history_bytes_at(f->disk_max));
    } else {
        f->result.stream_bytes += stream_evicted_bytes(f->m, s, f->disk_max);
    }
}

struct space_forecast space_forecast_at(const struct machine *m,
                                        uint64_t disk_max)
{
    assert(disk_max != 0);
    struct forecasting f = {.m = m, .disk_max = disk_max};
    stream_each(m, forecast_stream, &f);
    f.result.letter_bytes = letters_bytes_at_risk(m, disk_max);
    f.result.skips = admission_may_skip_at(m, disk_max);
    f.result.refuses = quota_disk_use(m->quotas) >= disk_max;
    return f.result;
}

/* ---- the present bounds */

static bool is_near_share(const struct machine *m, const struct stream_info *s)
{
    uint64_t capacity = stream_capacity_bytes(m, s);
    return !s->built_in && capacity < s->record.max_bytes &&
           backlog_grown(s->bytes) >= capacity;
}

struct risk_search {
    const struct machine *m;
    bool found;
};

static void look_at_stream(void *ctx, const struct stream_info *s)
{
    struct risk_search *search = ctx;
    search->found = search->found || is_near_share(search->m, s);
}

bool space_may_have_risks(const struct machine *m)
{
    struct risk_search search = {m, admission_may_have_risks(m)};
    stream_each(m, look_at_stream, &search);
    return search.found;
}

struct backlog_outlook space_outlook_of_session(const struct machine *m,
                                                uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->durable == NULL) {
        return (struct backlog_outlook){0};
    }
    struct backlog_outlook outlook = admission_outlook_of_session(m, s);
    return s->durable->subscription_count > 0
               ? outlook
               : (struct backlog_outlook){.bytes = outlook.bytes};
}

struct backlog_outlook space_outlook_of_group(const struct machine *m,
                                              const struct group *g)
{
    if (!g->policy.stream) {
        return admission_outlook_of_group(m, g);
    }
    struct stream_info named;
    struct stream_info s;
    stream_describe(g, &named);
    bool is_near = stream_find(m, named.name, &s) && is_near_share(m, &s);
    return (struct backlog_outlook){.risk = is_near ? BACKLOG_RISK_STREAM
                                                    : BACKLOG_RISK_NONE,
                                    .bytes = named.bytes};
}
