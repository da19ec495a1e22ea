#include "broker/state/model/identities.h"

#include "base/hash.h"
#include "base/time/calendar.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/machine_internal.h"

static bool has_tags(const struct machine *m)
{
    return machine_level(m) >= IDENTITY_LEVEL;
}

void identities_copy(const struct machine *m, struct message_parts *message,
                     uint64_t number, uint8_t *storage)
{
    if (has_tags(m)) {
        identity_pin(message, number, storage);
    }
}

void identities_date(const struct machine *m, struct message_parts *message,
                     uint8_t *storage)
{
    if (m->clock.calendar.skew_ms == 0 || !has_tags(m)) {
        return;
    }
    struct message_identity tag = identity_tag_decode(message->publisher);
    if (tag.date_ms == 0) {
        tag.date_ms = calendar_date(m->clock.calendar, message->published_ms);
        identity_tag_set(message, &tag, storage);
    }
}

void identities_replay(const struct machine *m, struct message_parts *message,
                       uint64_t number, bool is_dated, uint8_t *storage)
{
    if (!has_tags(m)) {
        return;
    }
    struct message_identity tag = identity_of(message, number);
    tag.id = (struct message_id){0};
    if (!is_dated && identity_tag_decode(message->publisher).date_ms == 0) {
        tag.date_ms = calendar_event_date(m->clock.calendar, tag.date_ms);
    }
    identity_tag_set(message, &tag, storage);
}

/* Two clusters can have schedules with the same id and times, so the time of
 * the schedule's creation counts too. */
static struct message_id occurrence_of(const struct machine *m,
                                       const struct delayed_view *timer)
{
    /* A step of the clocks keeps a date, and the due time of a delay. */
    uint64_t time_ms = timer->on_calendar || timer->cron.len > 0
                           ? calendar_date(m->clock.calendar, timer->due_ms)
                           : timer->due_ms;
    uint64_t schedule =
        hash_u64(hash_u64(timer->id) ^ timer->message.published_ms);
    return (struct message_id){time_ms, hash_u64(schedule ^ time_ms) |
                                            IDENTITY_DERIVED_BITS};
}

void identities_fire(const struct machine *m, struct message_parts *message,
                     const struct delayed_view *timer, uint8_t *storage)
{
    if (has_tags(m)) {
        const struct message_id once = {timer->message.published_ms,
                                        timer->id | IDENTITY_DERIVED_BITS};
        const struct message_identity tag = {
            .id = delayed_repeats(timer) ? occurrence_of(m, timer) : once};
        identity_tag_set(message, &tag, storage);
    }
}
