/* Delayed messages: how they are taken in, taken back, moved, and published
 * when they are due. */
#include "broker/state/commands/fire.h"

#include "base/counter.h"
#include "base/planted.h"
#include "broker/calendar/cron.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/timer_tag.h"
#include "broker/state/commands/clock.h"
#include "broker/state/commands/delayed_share.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/commands/payment_grace.h"
#include "broker/state/commands/reschedule.h"
#include "broker/state/commands/revoke.h"
#include "broker/state/commands/sets.h"
#include "broker/state/commands/step.h"
#include "broker/state/model/history.h"
#include "broker/state/model/identities.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/routing/holds.h"
#include "broker/state/routing/letter_flood.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/rights.h"
#include "broker/state/routing/route.h"
#include "broker/state/stalls/observer.h"
#include "broker/state/timeouts/guards.h"
#include "broker/state/timeouts/repeats.h"
#include "broker/state/timeouts/step_keys.h"
#include "broker/state/timeouts/timeout_names.h"

/* Longer delays are cut here: no sum with a stamp overflows. */
#define DELAY_MAX_MS (UINT64_C(1) << 60)
/* Cluster time gains at most one part in so many (100 ppm). Beyond an hour it
 * is the calendar that counts, which cluster time follows, not a stopwatch. */
#define SLEW_INVERSE 10000u
#define FAST_MAX_MS  400u

static uint64_t date_of(const struct machine *m, uint64_t cluster_ms)
{
    return calendar_date(m->clock.calendar, cluster_ms);
}

static uint64_t time_of(const struct machine *m, uint64_t date_ms)
{
    return calendar_cluster_time(m->clock.calendar, date_ms);
}

/* cron_next() in cluster time. */
static uint64_t next_cron(const struct machine *m, struct bytes cron,
                          uint64_t after_ms)
{
    return time_of(m, cron_next(cron, date_of(m, after_ms)));
}

/* ---- PUBLISH */

static uint64_t due_of(const struct machine *m, const struct command_publish *p)
{
    uint64_t delay = p->delay < DELAY_MAX_MS ? p->delay : DELAY_MAX_MS;
    if (p->delay_absolute || delay == 0) {
        return p->delay_absolute ? time_of(m, delay) : m->at.stamp_ms;
    }
    /* Never early by the publisher's own clock: the stamp is the time of
     * acceptance rounded down, and cluster time may run fast while it follows
     * the wall clocks. */
    uint64_t fast = (delay + SLEW_INVERSE - 1) / SLEW_INVERSE;
    fast = fast < FAST_MAX_MS ? fast : FAST_MAX_MS;
    return m->at.stamp_ms + delay + fast + 1 -
           (PLANTED(fire_early) ? delay / 8 : 0);
}

/* Only what delayed_owner_of() and delayed_repeats() read. */
static struct delayed_view outline_of(const struct machine *m,
                                      const struct command_publish *p)
{
    /* Every API caller names itself once the cluster has level 3. */
    return (struct delayed_view){.every_s = p->every_s,
                                 .cron = p->cron,
                                 .name = p->delayed_id,
                                 .client_id = p->client_id,
                                 .username = p->username,
                                 .listener = p->listener,
                                 .for_anonymous =
                                     machine_level(m) >= OWNERS_LEVEL &&
                                     p->client_id.len == 0};
}

bool machine_find_delayed(const struct machine *m,
                          const struct command_publish *p,
                          struct delayed_view *out)
{
    if (machine_level(m) < OWNERS_LEVEL) {
        return delayed_find(m->delayed, p->username, p->delayed_id, out);
    }
    const struct timeout_name name = timeout_name_of(p);
    return timeout_name_find(m, &name, out);
}

/* The row of a new message, without its id and due time. */
static struct delayed_view view_of(const struct machine *m,
                                   const struct command_publish *p)
{
    struct delayed_view v = outline_of(m, p);
    v.expiry_s = p->expiry_s;
    v.expiry_from_publish = p->expiry_from_publish;
    v.external_login = p->external_login && machine_level(m) >= OWNERS_LEVEL;
    v.on_calendar = p->delay_absolute && machine_level(m) >= CLOCK_LEVEL;
    v.is_job = p->is_job && machine_level(m) >= BROKER_JOBS_LEVEL;
    v.left = p->times;
    v.times = machine_level(m) >= RESCHEDULE_LEVEL ? p->times : 0;
    v.until_ms = p->until_ms;
    v.message = p->message;
    v.message.origin = p->session;
    v.message.published_ms = m->at.stamp_ms;
    if (v.name.len > 0 && machine_level(m) >= TIMEOUT_STATE_LEVEL) {
        v.has_mount = p->naming.has_mount;
        v.mount_len = p->naming.mount_len;
        v.schedule = timeout_schedule_fingerprint(p);
    }
    return v;
}

/* A name stays in its mount point, and a postponed time-out still recognizes
 * the request that set it. */
static void inherit(struct delayed_view *v, const struct delayed_view *old,
                    const struct command_publish *p)
{
    if (!v->has_mount) {
        v->has_mount = old->has_mount;
        v->mount_len = old->mount_len;
    }
    if (old->schedule != 0 && (v->schedule == 0 || p->step.cancel.len > 0)) {
        v->schedule = old->schedule;
    }
}

/* Only the command of a delayed message carries the client id. */
static struct bytes client_of(const struct machine *m,
                              const struct command_publish *p)
{
    if (p->client_id.len > 0 || (p->session & MACHINE_VOLATILE_BIT) != 0) {
        return p->client_id;
    }
    const struct session *s = session_by_id(m, p->session);
    return s != NULL ? session_text(s, SESSION_CLIENT_ID) : p->client_id;
}

static void cancel(struct machine *m, const struct delayed_view *v,
                   enum timeout_state state, const char *reason,
                   const struct command_publish *by, struct bytes caller)
{
    const struct timeout_ending ending = timeout_ending_begin(m, v);
    bool is_settled =
        state == TIMEOUT_SETTLED && machine_level(m) >= TIMEOUT_GUARDS_LEVEL;
    struct history_record record = {.outcome = is_settled ? HISTORY_SETTLED
                                                          : HISTORY_CANCELLED,
                                    .reason = bytes_str(reason),
                                    .caller = caller};
    if (by != NULL) {
        record.client_id = client_of(m, by);
    }
    history_note_timer(m, v, record);
    machine_counted(m, COUNTER_MESSAGES_DELAYED_CANCELLED);
    sets_finish_ending(m, &ending, state, by);
    delayed_remove(m->delayed, v->id);
}

void machine_cancel_delayed(struct machine *m, const struct delayed_view *v,
                            const char *reason,
                            const struct command_publish *by)
{
    cancel(m, v, TIMEOUT_CANCELLED, reason, by, (struct bytes){0});
}

void machine_settle_delayed(struct machine *m, const struct delayed_view *v,
                            const struct command_publish *step)
{
    cancel(m, v, TIMEOUT_SETTLED, HISTORY_REASON_STEP, step, (struct bytes){0});
}

void machine_note_late_payment(struct machine *m,
                               const struct command_publish *step)
{
    if (machine_level(m) < TIMEOUT_GUARDS_LEVEL || !step_ends_timeout(step)) {
        return;
    }
    const struct timeout_name name = timeout_name_of_step(step);
    struct delayed_owner owner;
    enum timeout_state state =
        timeout_name_end_and_owner(m, &name, m->at.stamp_ms, &owner).state;
    if (state == TIMEOUT_UNKNOWN) {
        return; /* it may be early, and is then repeated */
    }
    struct history_record record = {
        .outcome = HISTORY_REFUSED,
        .reason = bytes_str(timeout_state_name(state)),
        .name = name.name,
        .owner = owner.name};
    if (name.owner.api) {
        record.caller = name.owner.name;
    } else {
        record.client_id = client_of(m, step);
    }
    history_note_name(m, &step->message, name.owner, &record);
}

static void cancel_nothing(struct machine *m, const struct command_publish *p,
                           struct machine_result *result)
{
    const struct timeout_name name = timeout_name_of(p);
    enum timeout_state state = timeout_name_missed(m, &name, false);
    /* It was probably meant as a time-out that needs no payload. */
    bool is_mistake = state == TIMEOUT_UNKNOWN && p->delay != 0;
    if (is_mistake && machine_level(m) >= TIMEOUT_STATE_LEVEL) {
        machine_discarded(m, p->message.topic, COUNTER_MESSAGES_DELAYED_EMPTY,
                          1);
    }
    if (is_mistake && machine_level(m) >= TIMEOUT_GUARDS_LEVEL) {
        step_refuse(result, STEP_EMPTY_TIMEOUT);
    } else {
        result->timeout_state = (uint8_t)state;
        result->reason = REASON_NO_MATCHING_SUBSCRIBERS;
    }
}

static void take_back(struct machine *m, const struct delayed_view *old,
                      const struct command_publish *p,
                      struct machine_result *result)
{
    if (old->id == 0) {
        cancel_nothing(m, p, result);
        return;
    }
    result->id = old->id;
    if (sets_cancel(m, old,
                    (struct history_record){.client_id = client_of(m, p)})) {
        return;
    }
    delayed_prefetch_removal(m->delayed, old);
    machine_cancel_delayed(m, old, NULL, p);
}

/* `replaces` is the id of the message that had its name, or 0. */
static void note_scheduled(struct machine *m, const struct delayed_view *v,
                           uint64_t replaces)
{
    history_note_timer(
        m, v,
        (struct history_record){.outcome = replaces != 0 ? HISTORY_REPLACED
                                                         : HISTORY_SCHEDULED,
                                .replaces = replaces,
                                .client_id = v->client_id});
}

static void note_fired(struct machine *m, const struct delayed_view *v,
                       uint64_t message_id, struct message_id shown)
{
    struct buf summary = {0};
    sets_summarize(m, v->id, &summary);
    history_note_timer(m, v,
                       (struct history_record){.outcome = HISTORY_FIRED,
                                               .reason = buf_bytes(&summary),
                                               .message_id = message_id,
                                               .shown_id = shown});
    buf_close(&summary);
}

/* Finds the message that `p` replaces if routing accepts `p`. */
static bool find_replaced(const struct machine *m,
                          const struct command_publish *p,
                          struct delayed_view *old)
{
    return machine_level(m) >= ADMITTED_JOB_LEVEL && p->delayed_id.len > 0 &&
           machine_find_delayed(m, p, old);
}

struct bytes machine_fire_at_once(struct machine *m,
                                  const struct command_publish *p, uint64_t id,
                                  uint8_t *tag)
{
    struct delayed_view v = view_of(m, p);
    v.id = id;
    v.due_ms = due_of(m, p);
    struct delayed_view old;
    if (find_replaced(m, p, &old)) {
        struct delayed_view successor = v;
        inherit(&successor, &old, p);
        note_scheduled(m, &successor, old.id);
    }
    note_fired(m, &v, id, (struct message_id){0});
    return history_tag(m, tag, &v);
}

void machine_fired_at_once(struct machine *m, const struct command_publish *p)
{
    struct delayed_view old;
    if (find_replaced(m, p, &old)) {
        timeout_name_record_end(m, &old, TIMEOUT_CANCELLED);
        delayed_remove(m->delayed, old.id);
    }
    const struct delayed_view v = view_of(m, p);
    timeout_name_record_end(m, &v, TIMEOUT_FIRED);
}

static bool is_full(const struct machine *m)
{
    return m->limits.delayed_max != 0 &&
           delayed_count(m->delayed) >= m->limits.delayed_max;
}

/* `old` is the message that this one replaces; its id is 0 without one. */
static bool has_room(const struct machine *m, const struct command_publish *p,
                     const struct delayed_view *old)
{
    uint64_t replaced = old->id != 0 ? message_parts_size(&old->message) : 0;
    if ((old->id == 0 && is_full(m)) || delayed_share_refuses(m, p, replaced)) {
        return false;
    }
    return !quota_applies(m->quotas) || !command_stores_message(p) ||
           !quota_refuses_message(m->quotas, machine_publisher_of(m, p),
                                  QUOTA_DELAYED,
                                  message_parts_size(&p->message), replaced,
                                  NULL);
}

/* The outcome of a delayed PUBLISH. */
enum later_action {
    LATER_CANCEL,    /* an empty payload cancels the message of its name */
    LATER_DUPLICATE, /* it repeats an earlier request */
    LATER_REFUSED,   /* it could close a paid order */
    LATER_UNCHANGED, /* the same schedule is running */
    LATER_FORBIDDEN, /* its login is being removed */
    LATER_NEVER_DUE,
    LATER_NO_ROOM,
    LATER_STORE,
    LATER_PUBLISH, /* it is due now */
};

/* Of one with a cron schedule, the first time from then on; 0: never. */
static uint64_t first_due_of(const struct machine *m,
                             const struct command_publish *p)
{
    uint64_t due_ms = due_of(m, p);
    if (p->cron.len == 0) {
        return due_ms;
    }
    return next_cron(m, p->cron,
                     due_ms > m->at.stamp_ms ? due_ms - 1 : m->at.stamp_ms);
}

static bool waits_for_fire(const struct machine *m,
                           const struct command_publish *p,
                           const struct delayed_view *old, uint64_t due_ms)
{
    /* One that repeats has its first time with the others. */
    if (due_ms > m->at.stamp_ms || p->every_s != 0 ||
        p->step.set.action == JOB_SET_OPEN) {
        return true;
    }
    /* One whose time has passed must not overtake those that wait for FIRE. */
    if (delayed_holds_count(delayed_holds(m->delayed)) > 0 ||
        (machine_level(m) >= OVERDUE_ORDER_LEVEL && p->delay_absolute &&
         delayed_next(m->delayed) <= due_ms)) {
        return true;
    }
    /* Routing could still refuse it, after the old message was removed. */
    return old->id != 0 && (command_step_is_set(&p->step) || p->naming.once);
}

/* For a new message `v`, whose due time and remaining count it sets. */
static enum later_action decide_schedule(const struct machine *m,
                                         const struct command_publish *p,
                                         const struct delayed_view *old,
                                         struct delayed_view *v)
{
    uint64_t due_ms = first_due_of(m, p);
    bool continues =
        old->id != 0 && machine_level(m) >= RESCHEDULE_LEVEL &&
        !revoke_covers(m, old) &&
        reschedule_continues(old, p, m->clock.calendar, due_ms, m->at.stamp_ms);
    if (continues && reschedule_is_identical(old, v)) {
        return LATER_UNCHANGED;
    }
    if (continues && reschedule_has_same_content(old, v)) {
        v->left = old->left;
    }
    v->due_ms = continues ? old->due_ms : due_ms;
    if ((p->until_ms != 0 && date_of(m, v->due_ms) > p->until_ms) ||
        (p->cron.len > 0 && v->due_ms == 0)) {
        return LATER_NEVER_DUE;
    }
    if (!continues && !waits_for_fire(m, p, old, due_ms)) {
        return LATER_PUBLISH;
    }
    return has_room(m, p, old) ? LATER_STORE : LATER_NO_ROOM;
}

/* Changes no replicated state. Sets `v` for LATER_STORE and LATER_PUBLISH, and
 * `refusal` for LATER_REFUSED. */
static enum later_action decide_later(const struct machine *m,
                                      const struct command_publish *p,
                                      struct delayed_view *old,
                                      struct delayed_view *v,
                                      enum step_refusal *refusal)
{
    bool named = p->delayed_id.len > 0;
    struct delayed_view *pending = old->id != 0 ? old : NULL;
    if (named && p->message.payload.len == 0) {
        return LATER_CANCEL;
    }
    if (named && timeout_schedule_is_duplicate(m, p, pending, m->at.stamp_ms)) {
        return LATER_DUPLICATE;
    }
    if (job_sets_get(&m->sets, old->id) != NULL) {
        *refusal = STEP_SET_NAME_IN_USE;
        return LATER_REFUSED;
    }
    *refusal = named ? timeout_guards_check(m, p, pending) : STEP_OK;
    if (*refusal != STEP_OK) {
        return LATER_REFUSED;
    }
    *v = view_of(m, p);
    return revoke_bars(m, v) ? LATER_FORBIDDEN : decide_schedule(m, p, old, v);
}

/* Removes the message that had the name of `v`, if any, and records both. */
static void replace(struct machine *m, const struct command_publish *p,
                    const struct delayed_view *old, struct delayed_view *v)
{
    if (old->id != 0) {
        inherit(v, old, p);
        delayed_remove(m->delayed, old->id);
    }
    note_scheduled(m, v, old->id);
}

bool machine_publish_later(struct machine *m, const struct command_publish *p,
                           struct machine_result *result)
{
    struct delayed_view old = {0};
    if (p->delayed_id.len > 0 && !machine_find_delayed(m, p, &old)) {
        old.id = 0;
    }
    old.due_ms = calendar_shift(old.due_ms, -clock_pending_step(m, &old));
    struct delayed_view v;
    enum step_refusal refusal = STEP_OK;
    enum later_action action = decide_later(m, p, &old, &v, &refusal);
    v.id = result->id;
    switch (action) {
    case LATER_CANCEL:
        take_back(m, &old, p, result);
        break;
    case LATER_DUPLICATE:
        machine_counted(m, COUNTER_DEDUP_DUPLICATES);
        result->duplicate = true;
        result->timeout_state =
            (uint8_t)timeout_repeat_note(m, p, m->at.stamp_ms);
        result->id = old.id;
        break;
    case LATER_REFUSED:
        step_refuse(result, refusal);
        /* To a payment that sets the next time-out, it would mean a refund. */
        if (refusal == STEP_NAME_SETTLED && p->step.cancel.len == 0) {
            result->timeout_state = TIMEOUT_SETTLED;
        }
        break;
    case LATER_UNCHANGED:
        result->id = old.id;
        break;
    case LATER_FORBIDDEN:
        result->reason = REASON_NOT_AUTHORIZED;
        break;
    case LATER_NEVER_DUE:
        result->reason = REASON_IMPLEMENTATION_SPECIFIC;
        break;
    case LATER_NO_ROOM:
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
        result->reason = REASON_QUOTA_EXCEEDED;
        break;
    case LATER_STORE:
        replace(m, p, &old, &v);
        delayed_add(m->delayed, &v);
        break;
    case LATER_PUBLISH:
        /* From that level on, machine_fired_at_once() removes the old message,
         * so that it stays if routing refuses the new one. */
        if (old.id != 0 && machine_level(m) < ADMITTED_JOB_LEVEL) {
            timeout_name_record_end(m, &old, TIMEOUT_CANCELLED);
            replace(m, p, &old, &v);
        }
        break;
    }
    return action != LATER_PUBLISH;
}

/* ---- FIRE */

/* When the message's expiry ends, if it runs while the message waits. */
static uint64_t expires_of(const struct machine *m,
                           const struct delayed_view *v)
{
    if (!v->expiry_from_publish || v->expiry_s == MACHINE_EXPIRY_NEVER) {
        return machine_expires(m, v->expiry_s);
    }
    return v->message.published_ms + (uint64_t)v->expiry_s * 1000;
}

/* Times that have passed meanwhile are left out; the next one is where it would
 * have been. 0: it does not repeat. */
static uint64_t next_time(const struct machine *m, const struct delayed_view *v)
{
    uint64_t every_ms = (uint64_t)v->every_s * 1000;
    if (every_ms == 0) {
        return v->cron.len > 0 ? next_cron(m, v->cron, m->at.stamp_ms) : 0;
    }
    uint64_t passed = (m->at.stamp_ms - v->due_ms) / every_ms;
    return v->due_ms + (passed + 1) * every_ms;
}

/* It stays for its next time, or goes. */
static void go_on(struct machine *m, const struct delayed_view *v,
                  const struct timeout_ending *ending, bool expired)
{
    uint64_t next = v->left == 1 || expired ? 0 : next_time(m, v);
    if (next == 0 || (v->until_ms != 0 && date_of(m, next) > v->until_ms)) {
        sets_finish_ending(m, ending, TIMEOUT_FIRED, NULL);
        delayed_remove(m->delayed, v->id);
    } else {
        delayed_repeat(m->delayed, v->id, next);
    }
}

/* At QoS 0, only a time-out is: a message with a name that fires once. */
static bool is_worth_keeping(const struct machine *m,
                             const struct delayed_view *v)
{
    return v->message.qos > 0 ? machine_level(m) >= UNMATCHED_TIMERS_LEVEL
                              : machine_level(m) >= AWAITED_TIMERS_LEVEL &&
                                    v->name.len > 0 && !delayed_repeats(v);
}

/* The permission may return, or its backend may only have been unavailable. */
static void keep_denied(struct machine *m, const struct delayed_view *v)
{
    uint8_t tag[TIMER_TAG_MAX];
    struct letter letter = {.reason = LETTER_DENIED,
                            .origin.due_ms = date_of(m, v->due_ms),
                            .publisher = {.client_id = v->client_id,
                                          .username = v->username,
                                          .listener = v->listener,
                                          .external_login = v->external_login},
                            .message = v->message};
    uint8_t tags[IDENTITY_PUBLISHER_MAX];
    letter.message.publisher = history_tag(m, tag, v);
    letter.message.published_ms = m->at.stamp_ms;
    identities_fire(m, &letter.message, v, tags);
    letter.tenant = letter_tenant_of(m, delayed_owner_id(delayed_owner_of(v)));
    letters_keep(m, bytes_str(LETTERS_UNMATCHED), &letter);
}

static void drop_due(struct machine *m, const struct delayed_view *v,
                     bool expired)
{
    const char *why = expired ? "expired" : "denied";
    struct bytes reason = bytes_str(why);
    job_ends_note_stored_failure(m, NULL, &v->message, why, (struct bytes){0});
    history_note_timer(
        m, v,
        (struct history_record){.outcome = HISTORY_DROPPED, .reason = reason});
    machine_discarded(m, bytes_str(LETTERS_UNMATCHED),
                      expired ? COUNTER_DELIVERY_DROPPED_EXPIRED
                              : COUNTER_DELIVERY_DROPPED_DENIED,
                      1);
    if (!expired && machine_level(m) >= UNDELIVERED_LEVEL &&
        !delayed_repeats(v) && is_worth_keeping(m, v)) {
        keep_denied(m, v);
    }
}

static void publish_due(struct machine *m, const struct delayed_view *v,
                        struct message_parts parts, struct bytes *wanted)
{
    uint8_t tag[TIMER_TAG_MAX];
    uint64_t id = machine_new_id(m);
    uint8_t tags[IDENTITY_PUBLISHER_MAX];
    parts.publisher = history_tag(m, tag, v);
    identities_fire(m, &parts, v, tags);
    note_fired(m, v, id, identity_tag_decode(parts.publisher).id);
    struct message *msg = message_create(&parts);
    machine_counted(m, COUNTER_MESSAGES_DELAYED_FIRED);
    if (m->opt.events->fired != NULL) {
        m->opt.events->fired(m->opt.ctx,
                             delayed_lateness_ms(v, m->at.stamp_ms));
    }
    const struct route_context context = {
        .publisher = v->client_id,
        .adds_publisher = true,
        .username = v->username,
        .login = delayed_owner_id(delayed_owner_of(v)),
        .delayed = true,
        .is_job = delayed_is_job(v),
        .due_ms = date_of(m, v->due_ms),
        .keep_unmatched = !machine_is_wanted(wanted, v->id) && !msg->retain &&
                          is_worth_keeping(m, v)};
    (void)machine_route(m, msg, id, context);
    message_unref(msg);
}

/* Publishes or drops it; the view is not valid any more then. */
static void fire_one(struct machine *m, const struct delayed_view *v,
                     bool allowed, struct bytes *wanted)
{
    if (revoke_covers(m, v)) {
        machine_cancel_delayed(m, v, "revoked", NULL);
        return;
    }
    const struct timeout_ending ending = timeout_ending_begin(m, v);
    const struct observed_message observed = {.parts = &v->message,
                                              .timer = v,
                                              .client_id = v->client_id,
                                              .username = v->username};
    if (!observer_begin_message(m, &observed)) {
        history_note_timer(
            m, v,
            (struct history_record){.outcome = HISTORY_DROPPED,
                                    .reason = bytes_str("skipped")});
        go_on(m, v, &ending, true);
        return;
    }
    struct buf counts = {0};
    struct delayed_view follow_up;
    if (sets_describe(m, v, &counts)) {
        follow_up = *v;
        follow_up.message.properties = buf_bytes(&counts);
        v = &follow_up;
    }
    struct message_parts parts = v->message;
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms = expires_of(m, v);
    bool expired = parts.expires_ms != 0 &&
                   parts.expires_ms <= m->at.stamp_ms && v->expiry_from_publish;
    if (allowed && !expired) {
        publish_due(m, v, parts, wanted);
    } else {
        drop_due(m, v, expired);
    }
    go_on(m, v, &ending, expired);
    buf_close(&counts);
    observer_end_message(m);
}

/* Skips those that have been cancelled or moved, or must still wait. */
static void fire_released(struct machine *m, struct bytes ids,
                          struct bytes *wanted)
{
    struct reader r = reader_of(ids);
    for (uint32_t n = 0; n < MACHINE_FIRE_MAX && reader_left(&r) > 0; n++) {
        uint64_t id = reader_uvarint(&r);
        enum machine_right right = machine_right_of(m, id);
        struct delayed_view v;
        if (right != RIGHT_UNKNOWN && delayed_get(m->delayed, id, &v) &&
            holds_may_release(m, &v)) {
            fire_one(m, &v, right == RIGHT_ALLOWED, wanted);
        }
    }
}

void machine_do_fire(struct machine *m, const struct command_fire *f,
                     struct machine_result *result)
{
    if (machine_clock_holds_timers(&m->clock)) {
        return;
    }
    uint64_t until =
        f->until_ms < m->at.stamp_ms ? f->until_ms : m->at.stamp_ms;
    uint32_t max = f->max < MACHINE_FIRE_MAX ? f->max : MACHINE_FIRE_MAX;
    size_t bytes = 0;
    struct delayed_view v;
    struct bytes wanted = f->wanted;
    machine_rights_begin(m, &f->rights);
    fire_released(m, f->released, &wanted);
    for (uint32_t n = 0; n < max && bytes < MACHINE_FIRE_BYTES &&
                         delayed_first(m->delayed, until, &v);
         n++) {
        enum machine_right right = machine_right_of(m, v.id);
        if (right == RIGHT_UNKNOWN) {
            break;
        }
        bytes += machine_fire_cost(&v);
        if (!holds_detain(m, &v)) {
            fire_one(m, &v, right == RIGHT_ALLOWED, &wanted);
        }
    }
    machine_rights_end(m);
}

/* ---- CANCEL, MOVE */

/* Is there the message that a command names? */
static bool is_there(struct machine *m, uint64_t id, struct delayed_view *out,
                     struct machine_result *result)
{
    result->id = id;
    if (delayed_get(m->delayed, id, out)) {
        return true;
    }
    result->reason = REASON_PACKET_ID_NOT_FOUND;
    result->ignored = true;
    return false;
}

static struct bytes recorded_caller(const struct machine *m,
                                    struct bytes caller)
{
    return machine_level(m) >= HISTORY_CALLER_LEVEL ? caller
                                                    : (struct bytes){0};
}

void machine_do_cancel(struct machine *m, const struct command_cancel *c,
                       struct machine_result *result)
{
    struct delayed_view v;
    const struct history_record by = {.reason = bytes_str("operator"),
                                      .caller = recorded_caller(m, c->caller)};
    if (is_there(m, c->id, &v, result) && !sets_cancel(m, &v, by)) {
        cancel(m, &v, TIMEOUT_CANCELLED, "operator", NULL, by.caller);
    }
}

void machine_do_move(struct machine *m, const struct command_move *c,
                     struct machine_result *result)
{
    struct delayed_view v;
    if (payment_grace_is_requested(m, c)) {
        payment_grace_grant(m, c->id);
    } else if (is_there(m, c->id, &v, result)) {
        v.on_calendar = c->on_calendar && machine_level(m) >= CLOCK_LEVEL;
        v.due_ms = v.on_calendar ? time_of(m, c->due_ms) : c->due_ms;
        history_note_timer(
            m, &v,
            (struct history_record){.outcome = HISTORY_REPLACED,
                                    .reason = bytes_str("operator"),
                                    .caller = recorded_caller(m, c->caller)});
        delayed_move(m->delayed, c->id,
                     calendar_shift(v.due_ms, clock_pending_step(m, &v)));
        delayed_set_on_calendar(m->delayed, c->id, v.on_calendar);
    }
}
