#include "broker/state/routing/letter_timers.h"

#include "base/counter.h"
#include "broker/mqtt/typos.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/timeout_names.h"

void letter_timer_cancel(struct machine *m, const struct timeout_name *name)
{
    const struct lane *lane =
        lanes_find(m->lanes, bytes_str(LETTERS_MISADDRESSED));
    if (machine_level(m) >= TIMEOUT_STATE_LEVEL && lane != NULL &&
        lane->count > 0) {
        timeout_name_withdraw(m, name);
    }
}

static bool postpones(const struct delayed_view *v,
                      const struct delayed_view *pending)
{
    return !delayed_repeats(pending) && v->due_ms > pending->due_ms &&
           v->message.published_ms >= pending->message.published_ms;
}

static bool has_ended(const struct machine *m, const struct timeout_name *name,
                      uint64_t record_id)
{
    return timeout_name_end(m, name, m->at.stamp_ms).state != TIMEOUT_UNKNOWN ||
           timeout_name_is_withdrawn(m, name, record_id);
}

enum letter_timer letter_timer_set(struct machine *m,
                                   const struct letter *letter,
                                   uint64_t record_id)
{
    const struct typo_schedule meant = typo_read_schedule(letter->address);
    uint64_t due_ms =
        meant.absolute ? calendar_cluster_time(m->clock.calendar, meant.delay)
                       : letter->dead_ms + meant.delay;
    bool waits = meant.delay > 0 && due_ms > m->at.stamp_ms;
    bool named = meant.id.len > 0;
    if (!waits && !named) {
        return meant.unreadable ? LETTER_TIMER_UNREADABLE : LETTER_TIMER_NONE;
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
    const struct timeout_name name = {
        .owner = delayed_owner_of(&v),
        .name = v.name,
        .has_mount = true,
        .mount = bytes_of(v.message.topic.p, v.mount_len)};
    struct delayed_view old;
    bool pending = named && timeout_name_find(m, &name, &old);
    if (pending ? !waits || !postpones(&v, &old)
                : named && has_ended(m, &name, record_id)) {
        machine_counted(m, COUNTER_DEDUP_DUPLICATES);
        return LETTER_TIMER_DONE;
    }
    if (meant.unreadable) {
        return LETTER_TIMER_UNREADABLE;
    }
    struct history_record record = {.outcome = HISTORY_SCHEDULED,
                                    .client_id = v.client_id};
    if (pending) {
        record.outcome = HISTORY_REPLACED;
        record.replaces = old.id;
        v.schedule = old.schedule;
        delayed_remove(m->delayed, old.id);
    } else if (m->limits.delayed_max != 0 &&
               delayed_count(m->delayed) >= m->limits.delayed_max) {
        return LETTER_TIMER_FULL;
    }
    v.id = machine_new_id(m);
    history_note_timer(m, &v, record);
    delayed_add(m->delayed, &v);
    return LETTER_TIMER_DONE;
}
