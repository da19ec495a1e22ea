/* /mqtt/delayed/names/{name}: time-outs by name.
 *
 * The state machine keys a name by its MQTT user. The names of an API caller
 * are stored without a user, as "key:CALLER/NAME" or "user:CALLER/NAME". MQTT
 * clients cannot reach them, because their names cannot contain a '/'.
 *
 * With ?owner=, a request reads the message first. So it reaches only a pending
 * one, and only within the caller's topics. ?owner=self is the caller, who
 * knows that another login may have the same name. */
#include "admin/http/core/caller.h"
#include "admin/http/core/context.h"
#include "admin/http/core/fresh.h"
#include "admin/http/core/refusal.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/delayed.h"
#include "admin/http/messages/handlers.h"
#include "admin/http/messages/publish_timing.h"
#include "base/mem.h"
#include "broker/mqtt/reason.h"
#include "broker/session/step.h"
#include "broker/state/model/tenants.h"

struct target {
    struct bytes username; /* points into the query */
    struct buf id;
    bool by_owner;
    struct command_move move;
    uint64_t previous_ms; /* the date before the move */
};

static void target_close(void *state)
{
    buf_close(&((struct target *)state)->id);
}

static bool skip_prefix(struct bytes *text, const char *prefix)
{
    size_t len = strlen(prefix);
    bool found = text->len >= len && memcmp(text->p, prefix, len) == 0;
    *text = found ? bytes_of(text->p + len, text->len - len) : *text;
    return found;
}

static bool parse_owner(struct target *t, struct bytes owner)
{
    struct bytes name = owner;
    if (skip_prefix(&name, DELAYED_MQTT_OWNER)) {
        t->username = name;
        return true;
    }
    buf_add(&t->id, owner.p, owner.len);
    return (skip_prefix(&name, "key:") || skip_prefix(&name, "user:")) &&
           name.len > 0;
}

/* The history shows an MQTT user without its prefix. */
static void refuse_owner(struct request *q, struct bytes owner)
{
    if (owner.len == 0 || owner.p[owner.len - 1] == ':') {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid owner \"%s\": use key:API_KEY, user:API_USER or "
                      "mqtt:MQTT_USER",
                      BYTES_TEXT(owner));
        return;
    }
    request_error(q, 400, "BAD_REQUEST",
                  "invalid owner \"%s\": for the MQTT user of that name, use "
                  "mqtt:%s; other owners are key:API_KEY and user:API_USER",
                  BYTES_TEXT(owner), BYTES_TEXT(owner));
}

/* Returns false after answering. */
static bool select_owner(struct request *q, struct target *t)
{
    struct bytes owner = query_get(&q->query, "owner");
    t->username = query_get(&q->query, "username");
    bool is_self = bytes_equal_str(owner, "self") && t->username.p == NULL;
    t->by_owner = owner.p != NULL && !is_self;
    if (!t->by_owner && t->username.p == NULL) {
        caller_put(&t->id, q);
    } else if (q->role != ROLE_ADMINISTRATOR) {
        request_error(q, 403, "UNAUTHORIZED_ROLE",
                      "only an administrator may use ?%s=",
                      t->by_owner ? "owner" : "username");
        return false;
    } else if (t->by_owner && t->username.p != NULL) {
        request_error(q, 400, "BAD_REQUEST", "give either owner or username");
        return false;
    } else if (!utf8_valid(t->username)) {
        request_error(q, 400, "BAD_REQUEST", "invalid username \"%s\"",
                      BYTES_TEXT(t->username));
        return false;
    } else if (t->by_owner && !parse_owner(t, owner)) {
        refuse_owner(q, owner);
        return false;
    }
    return true;
}

/* Sets the request's state. Returns NULL after answering. */
static struct target *find_target(struct request *q)
{
    struct bytes name = request_parameter(q, 0);
    char error[API_MESSAGE_ERROR_SIZE];
    if (api_name_check(name, error) != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
        return NULL;
    }
    struct target *t = request_state(q, sizeof *t, target_close);
    if (!select_owner(q, t)) {
        return NULL;
    }
    if (t->username.p == NULL) {
        buf_add_u8(&t->id, '/');
    }
    buf_add(&t->id, name.p, name.len);
    return t;
}

static void not_found(struct request *q, struct delayed_end end)
{
    const enum timeout_state state = end.state;
    char *text =
        mem_printf("no delayed message is named \"%s\"; its state is %s%s",
                   PARAMETER_TEXT(q, 0), timeout_state_name(state),
                   state == TIMEOUT_UNKNOWN
                       ? ", so it may belong to another user or API key"
                       : "");
    json_t *answer = json_error("NOT_FOUND", text);
    api_step_put_state(answer, state);
    if (end.job_set != NULL) {
        json_object_set(answer, "job_set", end.job_set);
    }
    if (q->method == HTTP_GET && state == TIMEOUT_UNKNOWN &&
        q->role == ROLE_ADMINISTRATOR && q->scope == NULL) {
        delayed_reply_unknown(q, request_parameter(q, 0), answer);
    } else {
        request_reply(q, 404, answer);
    }
    mem_free(text);
}

static void reply_row(struct request *q, json_t *row, struct delayed_end end)
{
    if (row == NULL) { /* it was due at once */
        row = json_pack("{s:b}", "published", true);
    } else {
        json_object_set(row, "due_at", json_object_get(row, "expected_at"));
    }
    json_object_set_new(row, "name", json_bytes(request_parameter(q, 0)));
    request_reply(q, 200, row);
}

static struct job *read_job(const struct target *t)
{
    return delayed_named_job(t->username, buf_bytes(&t->id), t->by_owner,
                             reply_row);
}

static void submit(struct request *q, struct command *c, job_done_fn *done)
{
    const struct target *t = q->state;
    c->publish.delayed = true;
    c->publish.delayed_id = buf_bytes(&t->id);
    c->publish.username = t->username;
    if (job_may_submit(q->http, 1, c->publish.message.payload.len)) {
        job_submit_and_read(q, c, q->method == HTTP_PUT ? read_job(t) : NULL,
                            done);
    } else {
        request_refuse_change(q);
    }
}

/* ---- DELETE: a named message without a payload cancels */

static void cancelled(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0 || s->ignored) {
        request_unconfirmed(q);
    } else if (s->reason == REASON_NO_MATCHING_SUBSCRIBERS) {
        not_found(q, (struct delayed_end){
                         .state = (enum timeout_state)s->timeout_state});
    } else if (s->reason != REASON_SUCCESS) {
        request_refuse(q, s->reason, "cannot cancel: %s; retry",
                       reason_text(s->reason));
    } else {
        request_no_content(q);
    }
}

static void cancel(struct request *q)
{
    struct command c = {.type = COMMAND_PUBLISH,
                        .publish = {.expiry_s = UINT32_MAX,
                                    .message = {.topic = bytes_str("cancel")}}};
    submit(q, &c, cancelled);
}

/* ---- PUT */

static bool has(const struct request *q, const char *field)
{
    return json_object_get(q->body, field) != NULL;
}

static void refuse_routed(struct request *q, const struct submit *s)
{
    char *text =
        mem_printf("the message was refused: %s; it was due at once, so "
                   "subscribers may have received it",
                   s->cause != NULL ? s->cause : reason_text(s->reason));
    json_t *answer = refusal_json(s->reason, text);
    mem_free(text);
    refusal_mark_routed(answer);
    request_reply(q, 503, answer);
}

static void scheduled(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0 || s->ignored) {
        request_unconfirmed(q);
    } else if (s->routed && s->reason >= REASON_UNSPECIFIED &&
               s->refusal == STEP_OK) {
        refuse_routed(q, s);
    } else if (s->cause != NULL) {
        request_refuse(q, REASON_QUOTA_EXCEEDED, "the message was refused: %s",
                       s->cause);
    } else if (s->duplicate || s->refusal != STEP_OK) {
        int http = 0;
        json_t *answer = api_step_answer((enum step_refusal)s->refusal, &http);
        api_step_put_state(answer, (enum timeout_state)s->timeout_state);
        if (s->duplicate) {
            json_object_set_new(answer, "name",
                                json_bytes(request_parameter(q, 0)));
        } else if (http == 503) {
            refusal_mark(answer);
        }
        request_reply(q, http, answer);
    } else if (s->reason == REASON_IMPLEMENTATION_SPECIFIC && has(q, "until")) {
        request_error(q, 400, "BAD_REQUEST",
                      "until is earlier than the first due time");
    } else if (s->reason >= REASON_UNSPECIFIED) {
        request_refuse(q, s->reason,
                       "the message was refused: %s; check the alarms and "
                       "max_delayed_messages%s",
                       reason_text(s->reason),
                       has(q, "cron") ? ", and that all nodes are upgraded"
                                      : "");
    } else {
        counter_add(COUNTER_MESSAGES_ACCEPTED, 1);
        counter_add(COUNTER_MESSAGES_PUBLISH, 1);
        counter_add(COUNTER_MESSAGES_PERSISTED, 1);
        counter_add(COUNTER_MESSAGES_DELAYED, 1);
        s->read->done(q, s->read);
    }
}

static struct delayed_owner owner_of(const struct target *t)
{
    return delayed_owner_of(&(struct delayed_view){.name = buf_bytes(&t->id),
                                                   .username = t->username,
                                                   .for_anonymous = true});
}

static const char *parse_timeout(struct api_message *m, const struct request *q)
{
    const char *error = api_message_parse(m, q->body, &q->http->limits);
    if (error == NULL) {
        error = api_step_check_level(&m->step, q->http->status.level);
    }
    if (error != NULL) {
        return error;
    }
    if (m->command.publish.delayed) {
        return "topic must be the destination, without $delayed/";
    }
    if (m->step.request.cancel.len > 0) {
        return "delayed-cancel requires POST /publish, which also takes name "
               "and delay_s";
    }
    if (m->command.publish.message.payload.len == 0) {
        return "payload must not be empty; to cancel, use DELETE";
    }
    return api_timing_parse(m, q->body, &q->http->limits, q->now_ms);
}

/* The answer of a GET has this field, so a program may send its own back. */
static void warn_of_other_owner(struct request *q, const struct target *t)
{
    const struct bytes named = json_get_bytes(q->body, "owner");
    if (named.len > 0 && !t->by_owner && t->username.p == NULL &&
        !bytes_equal(named, owner_of(t).name)) {
        request_warn(q,
                     "owner in the body is ignored, so this time-out belongs "
                     "to the caller; for another login's, add ?owner=%s",
                     LOG_TEXT(named.p, named.len));
    }
}

static void put(struct request *q)
{
    const struct target *t = q->state;
    struct api_message m;
    const char *error = parse_timeout(&m, q);
    if (error != NULL) {
        request_reply(q, 400, api_message_refusal(m.reason, error));
    } else {
        if (m.step.request.key.len > 0 ||
            m.step.request.set.action != JOB_SET_NONE) {
            step_describe(&m.command, &m.step.request, owner_of(t));
        }
        warn_of_other_owner(q, t);
        /* A payment may have ended it since it was read. */
        m.command.publish.naming.once |= t->by_owner;
        api_timing_add_guards(&m, q->http->status.level,
                              t->username.p != NULL ||
                                  query_has(&q->query, "owner"));
        submit(q, &m.command, scheduled);
    }
    api_message_close(&m);
}

/* ---- requests that read the message first */

static void look_up(struct request *q);

static void changed(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    if (s->status != 0) {
        request_unconfirmed(q);
    } else if (s->ignored) {
        look_up(q); /* it has been replaced, or has ended */
    } else if (q->method == HTTP_POST) {
        const struct target *t = q->state;
        delayed_reply_moved(q, &t->move, t->previous_ms);
    } else {
        request_no_content(q);
    }
}

static void move_or_cancel(struct request *q, const json_t *row)
{
    struct target *t = q->state;
    uint64_t id = 0;
    (void)json_get_time(row, "expected_at", &t->previous_ms);
    (void)text_hex(json_get_bytes(row, "msgid"), &id);
    t->move.id = id;
    if (!job_may_submit(q->http, 1, 0)) {
        request_refuse_change(q);
    } else if (q->method == HTTP_POST) {
        delayed_submit_move(q, t->move, changed);
    } else {
        delayed_submit_cancel(q, id, changed);
    }
}

/* An ended name has no topic, so a team learns only those of its members. */
static bool is_visible(const struct request *q, const json_t *row)
{
    const struct target *t = q->state;
    if (!t->by_owner || q->scope == NULL) {
        return true;
    }
    if (row != NULL) {
        return scope_has_topic(q->scope, json_get_bytes(row, "topic"));
    }
    bool is_member = false;
    for (size_t i = 0; i < q->scope->member_count; i++) {
        is_member |= delayed_owner_equal(q->scope->members[i], owner_of(t));
    }
    return is_member;
}

static void looked_up(struct request *q, json_t *row, struct delayed_end end)
{
    if (!is_visible(q, row)) {
        not_found(q, (struct delayed_end){.state = TIMEOUT_UNKNOWN});
    } else if (row == NULL) {
        not_found(q, end);
    } else if (q->method == HTTP_GET) {
        reply_row(q, json_incref(row), end);
    } else if (q->method == HTTP_PUT) {
        put(q);
    } else {
        move_or_cancel(q, row);
    }
    json_decref(row);
}

static void look_up(struct request *q)
{
    const struct target *t = q->state;
    delayed_look_up(q, t->username, buf_bytes(&t->id), t->by_owner, looked_up);
}

/* ---- routes */

void api_delayed_name_get(struct request *q)
{
    if (find_target(q) != NULL) {
        look_up(q);
    }
}

static void look_up_if_current(struct request *q)
{
    if (q->freshness == FRESHNESS_STALE) {
        request_reply(q, 503, refusal_stale_json());
    } else {
        look_up(q);
    }
}

/* A caller's own changes need no read, so these routes lack ROUTE_FRESH. */
static void change(struct request *q, void (*at_once)(struct request *q))
{
    const struct target *t = find_target(q);
    if (t != NULL && t->by_owner) {
        fresh_confirm(q, look_up_if_current);
    } else if (t != NULL) {
        at_once(q);
    }
}

void api_delayed_name_put(struct request *q)
{
    if (request_wants_object(q)) {
        change(q, put);
    }
}

void api_delayed_name_delete(struct request *q)
{
    change(q, cancel);
}

void api_delayed_name_move(struct request *q)
{
    struct target *t = find_target(q);
    if (t != NULL && request_wants_object(q) &&
        delayed_parse_move(q, &t->move)) {
        look_up(q);
    }
}
