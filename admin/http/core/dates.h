/* The API shows and accepts dates, while the state holds cluster time. See
 * base/time/calendar.h. Any thread. */
#ifndef ADMIN_HTTP_CORE_DATES_H
#define ADMIN_HTTP_CORE_DATES_H

#include "admin/json/reply.h"
#include "base/time/calendar.h"

static inline uint64_t date_of_event(uint64_t cluster_ms)
{
    return calendar_event_date(calendar_current(), cluster_ms);
}

static inline uint64_t date_of_deadline(uint64_t cluster_ms)
{
    return calendar_date(calendar_current(), cluster_ms);
}

static inline uint64_t event_of_date(uint64_t date_ms)
{
    return calendar_event_time(calendar_current(), date_ms);
}

static inline uint64_t deadline_of_date(uint64_t date_ms)
{
    return calendar_cluster_time(calendar_current(), date_ms);
}

static inline json_t *json_event(uint64_t cluster_ms)
{
    return json_time(date_of_event(cluster_ms));
}

static inline json_t *json_deadline(uint64_t cluster_ms)
{
    return json_time(date_of_deadline(cluster_ms));
}

#endif
