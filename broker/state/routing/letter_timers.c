#include "broker/state/routing/letter_timers.h"

#include "base/counter.h"
#include "broker/mqtt/typos.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/timeout_names.h"

static bool name_is_used(const struct machine *m, const struct delayed_view *v)
{
    const struct timeout_name name = {
        .owner = delayed_owner_of(v),
        .name = v->name,
        .has_mount = true,
        .mount = bytes_of(v->message.topic.p, v->mount_len)};
    struct delayed_view pending;
    return timeout_name_find(m, &name, &pending) ||
           timeout_name_end(m, &name, m->at.stamp_ms).state != TIMEOUT_UNKNOWN;
}

enum letter_timer letter_timer_set(struct machine *m,
                                   const struct letter *letter)
{
    const struct topic_publish meant = typo_read_schedule(letter->address);
    uint64_t due_ms =
        meant.absolute ? calendar_cluster_time(m->clock.calendar, meant.delay)
                       : letter->dead_ms + meant.delay;
    bool waits = meant.delay > 0 && due_ms > m->at.stamp_ms;
    bool named = meant.id.len > 0;
    if (!waits && !named) {
        return LETTER_TIMER_NONE;
    }
    struct delayed_view v = {.due_ms = waits ? due_ms : m->at.stamp_ms + 1,
                             .on_calendar = waits && meant.absolute,
                             .expiry_s = MACHINE_EXPIRY_NEVER,
                             .name = meant.id,
                             .has_mount = named,
                             .mount_len = named ? letter->mount_len : 0,
                             .client_id = letter->publisher.client_id,
                             .username = letter->publisher.username,
                             .listener = letter->publisher.listener,
                             .external_login = letter->publisher.external_login,
                             .message = letter->message};
    if (named && name_is_used(m, &v)) {
        machine_counted(m, COUNTER_DEDUP_DUPLICATES);
        return LETTER_TIMER_DONE;
    }
    if (m->limits.delayed_max != 0 &&
        delayed_count(m->delayed) >= m->limits.delayed_max) {
        return LETTER_TIMER_FULL;
    }
    v.id = machine_new_id(m);
    history_note_timer(m, &v,
                       (struct history_record){.outcome = HISTORY_SCHEDULED,
                                               .client_id = v.client_id});
    delayed_add(m->delayed, &v);
    return LETTER_TIMER_DONE;
}
