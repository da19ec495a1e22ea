/* PUBLISH, STEP, PASS and RELEASE. */
#include "base/counter.h"
#include "base/planted.h"
#include "base/utf8.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/timer_tag.h"
#include "broker/mqtt/unforwarded.h"
#include "broker/state/commands/fire.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/commands/payment_grace.h"
#include "broker/state/commands/step.h"
#include "broker/state/ground/command_address.h"
#include "broker/state/ground/groups/jobs.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/incoming.h"
#include "broker/state/routing/letter_flood.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/routing/refused_letters.h"
#include "broker/state/routing/route.h"

struct holder_id machine_publisher_of(const struct machine *m,
                                      const struct command_publish *p)
{
    const struct delayed_view v = {.name = p->delayed_id,
                                   .client_id = p->client_id,
                                   .username = p->username,
                                   .listener = p->listener,
                                   .for_anonymous =
                                       machine_level(m) >= OWNERS_LEVEL};
    return p->delayed ? delayed_owner_id(delayed_owner_of(&v)) : p->retainer;
}

static uint8_t keep_misaddressed(struct machine *m,
                                 const struct command_publish *p)
{
    enum letter_reason reason = p->refusal.reason != 0
                                    ? (enum letter_reason)p->refusal.reason
                                    : LETTER_MISADDRESSED;
    if (machine_level(m) < MISADDRESSED_LEVEL ||
        (p->refusal.reason != 0 && (machine_level(m) < REFUSED_MESSAGES_LEVEL ||
                                    !letter_reason_is_refusal(reason)))) {
        return REASON_TOPIC_NAME_INVALID;
    }
    /* Deleting the oldest has fallen behind: spare the reserve. A list that is
     * bounded by login needs no room beyond its own small part. */
    if ((machine_level(m) < REFUSED_MESSAGES_LEVEL &&
         admission_of_cluster(m, CLASS_TIMEOUT) != ADMIT_STORE) ||
        refused_letters_overflow(m)) {
        machine_dropped(m, COUNTER_DROPPED_STORAGE_FULL, 1);
        return REASON_QUOTA_EXCEEDED;
    }
    struct letter letter = {.reason = reason,
                            .is_final = p->refusal.is_final,
                            .error = p->address_error,
                            .address = p->address,
                            .publisher = {p->client_id, p->username,
                                          p->listener, p->external_login,
                                          p->refusal.peer},
                            .message = p->message};
    letter.message.published_ms = m->at.stamp_ms;
    if (unforwarded_is(p->address, UNFORWARDED_OUT)) {
        letter.message.origin = 0; /* No Local would hide it from the bridge */
    }
    letter.tenant = letter_tenant_of(m, machine_publisher_of(m, p));
    /* The other reasons have counters of their own. */
    if (reason == LETTER_MISADDRESSED || reason == LETTER_INVALID_TOPIC ||
        reason == LETTER_BAD_REQUEST) {
        machine_counted(m, COUNTER_MESSAGES_MISADDRESSED);
    }
    letters_keep(m, bytes_str(LETTERS_MISADDRESSED), &letter);
    return REASON_SUCCESS;
}

/* An MQTT client gets no answer at QoS 0, and may have left by now. */
static void keep_if_unanswered(struct machine *m,
                               const struct command_publish *p,
                               enum step_refusal refusal)
{
    if (!step_refusal_is_timeout_guard(refusal) || p->message.qos > 0 ||
        p->client_id.len == 0) {
        return;
    }
    struct buf address = {0};
    command_put_address(&address, p);
    struct command_publish kept = *p;
    kept.address = utf8_truncate(buf_bytes(&address), REFUSAL_ADDRESS_MAX);
    kept.address_error = bytes_str(step_refusal_text(refusal));
    kept.refusal = (struct command_refusal){.reason = LETTER_BAD_REQUEST,
                                            .is_final = true};
    (void)keep_misaddressed(m, &kept);
    buf_close(&address);
}

static bool is_kept_if_unmatched(const struct machine *m,
                                 const struct command_publish *p)
{
    return command_needs_subscriber(p) &&
           machine_level(m) >= UNDELIVERED_LEVEL && !p->wanted &&
           !p->message.retain && (p->message.qos > 0 || p->delayed_id.len > 0);
}

static bool has_deadline(const struct machine *m,
                         const struct command_publish *p)
{
    return p->deadline_ms != 0 && machine_level(m) >= REQUEST_LEVEL;
}

/* The retained message stores it, so it needs no queue with room. */
static bool is_retained_progress(const struct command_publish *p)
{
    return p->step.keeps_job && p->message.retain &&
           !command_step_has_key(&p->step);
}

/* In place, because copying fields that were just set stalls the CPU. */
static void context_init(struct route_context *context, struct machine *m,
                         const struct command_publish *p,
                         const struct step_plan *plan)
{
    *context = (struct route_context){.publisher = p->client_id};
    context->step = command_step_is_set(&p->step) && !is_retained_progress(p);
    context->completes_job = command_step_completes_job(&p->step);
    if (p->message.retain || p->delayed) {
        context->login = machine_publisher_of(m, p);
    } else if (p->step.has_owner) {
        context->login = holder_login(p->step.api, p->step.owner);
    }
    context->set = plan->set;
    context->conditional = command_step_is_outcome(&p->step);
    context->is_request = has_deadline(m, p);
    context->is_job = p->is_job || p->delayed_id.len > 0;
    context->keep_unmatched = is_kept_if_unmatched(m, p);
    context->settles =
        p->step.cancel.len > 0 && machine_level(m) >= TIMEOUT_STATE_LEVEL;
    context->needs_group =
        p->step.needs_group && machine_level(m) >= JOB_REQUEST_LEVEL;
    context->needs_no_queue =
        p->step.subscribed && !command_step_is_outcome(&p->step);
    if (p->delayed) { /* it is due already */
        context->due_ms = p->delay_absolute ? p->delay : machine_date(m);
        context->adds_publisher = true;
        context->username = p->username;
    }
}

/* `whole`: at a limit it goes to nobody. */
static uint8_t publish(struct machine *m, const struct command_publish *p,
                       bool whole, const struct step_plan *plan,
                       struct machine_result *result)
{
    result->id = machine_new_id(m);
    if (p->address.len > 0) {
        result->reason = keep_misaddressed(m, p);
        result->id = p->refusal.reason != 0 ? 0 : result->id; /* not accepted */
        return result->reason;
    }
    if (p->delayed && machine_publish_later(m, p, result)) {
        keep_if_unanswered(m, p, (enum step_refusal)result->refusal);
        return result->reason;
    }
    struct message_parts parts = p->message;
    parts.step_tag = plan->tag;
    parts.origin = p->session;
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms =
        has_deadline(m, p) ? p->deadline_ms : machine_expires(m, p->expiry_s);
    uint8_t tag[TIMER_TAG_MAX];
    size_t mark = 0;
    if (p->delayed) {
        mark = history_mark(m);
        parts.publisher = machine_fire_at_once(m, p, result->id, tag);
    }
    struct message *msg = message_create(&parts);
    bool is_step = command_step_is_set(&p->step);
    struct route_context context;
    context_init(&context, m, p, plan);
    struct route_result r =
        incoming_applies(m, p)
            ? incoming_route(m, msg, result->id, context, p->wanted)
            : machine_route_new(m, msg, result->id, &context, whole);
    result->routed = r.routed;
    result->received = r.received;
    result->only_unretained = r.only_unretained;
    if (p->delayed && !r.routed) {
        history_rewind(m, mark);
    } else if (p->delayed) {
        machine_fired_at_once(m, p);
    }
    message_unref(msg);
    /* Whether only full queues matched depends on the node, so it must not
     * decide whether a packet id is stored. */
    result->reason = r.reason;
    if (r.refuser != 0) {
        result->shortage = "a queue is at a limit, such as max_messages or "
                           "max_bytes; consume its jobs, or raise the limit";
    }
    if (r.lacks_group || r.is_ambiguous) {
        step_refuse(result, r.lacks_group ? STEP_NO_GROUP : STEP_SET_AMBIGUOUS);
    }
    if (r.is_too_old) {
        step_refuse(result, STEP_SET_TOO_OLD);
    }
    if (r.retained_full && is_step &&
        machine_level(m) >= RETAINED_REFUSAL_LEVEL) {
        step_refuse(result, STEP_RETAINED_FULL);
    }
    result->fanout_bytes = r.fanout_bytes;
    bool accepts_miss = is_step || context.keep_unmatched;
    result->on_miss = accepts_miss        ? MACHINE_MISS_ACCEPT
                      : p->packet_id == 0 ? MACHINE_MISS_REFUSE
                      : whole             ? MACHINE_MISS_RELEASE
                                          : MACHINE_MISS_ACCEPT;
    machine_result_resolve(result, false, r.missed && r.fanout_bytes == 0);
    return result->reason;
}

static uint8_t publish_or_step(struct machine *m,
                               const struct command_publish *p, bool whole,
                               struct machine_result *result)
{
    bool is_step = command_step_is_set(&p->step);
    struct step_plan plan = {0};
    if (!is_step) {
        return publish(m, p, whole, &plan, result);
    }
    if (step_begin(m, p, &plan, result)) {
        (void)publish(m, p, true, &plan, result);
        step_end(m, p, &plan, result);
    }
    if (plan.delayed != 0 && result->reason == REASON_QUOTA_EXCEEDED) {
        payment_grace_grant(m, plan.delayed);
    }
    return result->reason;
}

static struct session *publisher(const struct machine *m, uint64_t session,
                                 uint64_t conn)
{
    const struct machine_owner owner = {
        .node = m->at.node, .incarnation = m->at.incarnation, .conn = conn};
    struct session *s = session_by_id(m, session);
    return s != NULL && s->durable != NULL && session_owned_by(m, s, &owner)
               ? s
               : NULL;
}

bool machine_is_repeat(const struct machine *m, const struct command_publish *p)
{
    const struct session *s = session_by_id(m, p->session);
    return s != NULL && s->durable != NULL && session_received(s, p->packet_id);
}

void machine_do_publish(struct machine *m, const struct command_publish *p,
                        struct machine_result *result)
{
    if (!topic_name_valid(p->message.topic)) {
        result->reason = REASON_TOPIC_NAME_INVALID;
        result->ignored = true;
        return;
    }
    if (has_deadline(m, p) && p->deadline_ms <= m->at.stamp_ms) {
        result->ignored = true;
        return;
    }
    if (p->packet_id == 0) {
        result->reason = publish_or_step(m, p, false, result);
        return;
    }
    struct session *s = publisher(m, p->session, p->conn);
    if (s == NULL) {
        result->ignored = true;
        return;
    }
    if (session_received(s, p->packet_id)) {
        return; /* [MQTT-4.3.3-10] */
    }
    /* After a PUBREC with an error the id is free [MQTT-4.3.3-9]. If that is
     * lost, the message comes again as a new one: nobody may have got it. 3.x
     * has no such PUBREC. */
    result->reason = publish_or_step(m, p, s->version == MQTT_5_0, result);
    if (result->reason < REASON_UNSPECIFIED ||
        (result->routed && s->version != MQTT_5_0)) {
        session_received_add(m, s, p->packet_id);
    }
}

void machine_do_step(struct machine *m, const struct command_publish *p,
                     struct machine_result *result)
{
    machine_do_publish(m, p, result);
}

/* Returns the id of the job. The consumers' windows bound these messages, so
 * the limits of the backlog do not apply. */
static uint64_t store_sent(struct machine *m, struct group *g,
                           struct body *body, const struct command_sent_to *to)
{
    uint64_t id = machine_new_id(m);
    struct group_member *gm = groups_member_find(m->groups, g, to->session);
    bool holds = gm != NULL && !gm->durable && gm->node == m->at.node &&
                 gm->conn == to->conn;
    groups_linger_note_job(g);
    groups_add(m->groups, g, id, body,
               &(struct group_origin){.node = m->at.node});
    g->counts.received++;
    groups_adopt_sent(m->groups, groups_entry(m->groups, id), holds ? gm : NULL,
                      to->session, to->qos);
    groups_settle(m->groups, g);
    return id;
}

void machine_do_pass(struct machine *m, const struct command_pass *c,
                     struct machine_result *result)
{
    uint64_t id = machine_new_id(m); /* whether the group is there or not */
    struct group *g = groups_named(m->groups, c->group);
    if (g == NULL) {
        machine_discarded(m, c->group, COUNTER_SHARED_NO_MEMBER, 1);
        result->ignored = true;
        return;
    }
    struct message *msg = message_create(&c->message);
    if (c->sent_to.qos > 0 && machine_level(m) >= DURABLE_POLICY_LEVEL &&
        !g->policy.sink && !g->policy.stream && !g->stream.reads) {
        struct body *body = body_add(m->bodies, id, msg);
        result->id = store_sent(m, g, body, &c->sent_to);
        body_unref(m->bodies, body);
    } else {
        result->reason = machine_route_group(m, msg, id, g);
    }
    message_unref(msg);
}

void machine_do_release(struct machine *m, const struct command_release *c,
                        struct machine_result *result)
{
    struct session *s = publisher(m, c->session, c->conn);
    if (s == NULL) {
        result->ignored = true;
        return;
    }
    if (PLANTED(replicas_differ) && !machine_is_self(m, m->at.node)) {
        return;
    }
    if (!session_received_remove(m, s, c->packet_id)) {
        result->reason = REASON_PACKET_ID_NOT_FOUND;
    }
}
