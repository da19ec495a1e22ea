#include "broker/state/commands/reschedule.h"

#include "broker/calendar/cron.h"

static bool continues_cron(uint64_t due_ms, const struct command_publish *p,
                           uint64_t first_ms)
{
    bool started = p->delay_absolute ? due_ms >= p->delay : p->delay == 0;
    return started && due_ms > 0 && due_ms <= first_ms &&
           cron_next(p->cron, due_ms - 1) == due_ms;
}

/* After a step back, the dates up to the calendar's peak have fired already. */
static uint64_t first_cron_date(const struct command_publish *p,
                                struct calendar calendar, uint64_t first_ms)
{
    uint64_t date_ms = calendar_date(calendar, first_ms);
    bool repeats = date_ms <= calendar.peak_ms &&
                   calendar.peak_ms - date_ms <= CALENDAR_JUMP_MAX_MS;
    return repeats ? cron_next(p->cron, calendar.peak_ms) : date_ms;
}

static bool continues_interval(uint64_t due_ms, uint64_t every_ms,
                               uint64_t first_ms, uint64_t now_ms)
{
    return due_ms > first_ms && (due_ms - first_ms) % every_ms == 0 &&
           due_ms - every_ms <= now_ms;
}

bool reschedule_continues(const struct delayed_view *stored,
                          const struct command_publish *p,
                          struct calendar calendar, uint64_t first_ms,
                          uint64_t now_ms)
{
    if (p->cron.len > 0) {
        return stored->cron.len > 0 &&
               continues_cron(calendar_date(calendar, stored->due_ms), p,
                              first_cron_date(p, calendar, first_ms));
    }
    if (!p->delay_absolute || stored->every_s != p->every_s) {
        return false;
    }
    return stored->due_ms == first_ms ||
           (p->every_s != 0 &&
            continues_interval(stored->due_ms, (uint64_t)p->every_s * 1000,
                               first_ms, now_ms));
}

static bool is_same_message(const struct message_parts *a,
                            const struct message_parts *b)
{
    return a->qos == b->qos && a->retain == b->retain &&
           bytes_equal(a->topic, b->topic) &&
           bytes_equal(a->properties, b->properties) &&
           bytes_equal(a->payload, b->payload);
}

static bool is_same_cron(struct bytes a, struct bytes b)
{
    const struct cron_source x = cron_source(a);
    const struct cron_source y = cron_source(b);
    return bytes_equal(x.expression, y.expression) &&
           bytes_equal(x.zone, y.zone);
}

bool reschedule_has_same_content(const struct delayed_view *stored,
                                 const struct delayed_view *v)
{
    /* A row from below level 3 only has the number that is left. */
    uint32_t times = stored->times != 0 ? stored->times : stored->left;
    return times == v->times && stored->every_s == v->every_s &&
           stored->until_ms == v->until_ms && stored->expiry_s == v->expiry_s &&
           is_same_cron(stored->cron, v->cron) &&
           is_same_message(&stored->message, &v->message);
}

static bool is_same_publisher(const struct delayed_view *a,
                              const struct delayed_view *b)
{
    return a->message.origin == b->message.origin &&
           a->external_login == b->external_login &&
           a->for_anonymous == b->for_anonymous &&
           bytes_equal(a->name, b->name) &&
           bytes_equal(a->client_id, b->client_id) &&
           bytes_equal(a->listener, b->listener);
}

static bool expires_while_waiting(const struct delayed_view *v)
{
    return v->expiry_from_publish && v->expiry_s != UINT32_MAX;
}

bool reschedule_is_identical(const struct delayed_view *stored,
                             const struct delayed_view *v)
{
    return reschedule_has_same_content(stored, v) &&
           is_same_publisher(stored, v) && bytes_equal(stored->cron, v->cron) &&
           !expires_while_waiting(stored) && !expires_while_waiting(v);
}
