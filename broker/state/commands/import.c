#include "broker/state/commands/import.h"

#include "broker/state/commands/handlers.h"
#include "broker/state/commands/open.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/will.h"

static uint64_t room_left(uint64_t max, uint64_t used)
{
    return max == 0 ? UINT64_MAX : max > used ? max - used : 0;
}

struct import_capacity import_capacity(struct machine *m)
{
    const struct machine_limits *l = &m->limits;
    return (struct import_capacity){
        .retained = room_left(l->retained_max, retained_count(m->retained)),
        .retained_bytes =
            room_left(l->retained_bytes_max, retained_bytes(m->retained)),
        .sessions = room_left(l->clients_max, m->sessions.by_name.count)};
}

/* Created by an import, and no client has connected to it since. */
static bool is_untouched(const struct session *s)
{
    return s != NULL && s->durable != NULL && s->node == 0 &&
           s->connected_ms == 0;
}

static bool is_complete(const struct machine *m, const struct session *s)
{
    return s->durable->subscription_count > 0 &&
           s->durable->end_ms > m->at.stamp_ms;
}

enum import_status import_preview(struct machine *m,
                                  const struct import_record *r)
{
    if (r->type == IMPORT_RETAINED) {
        return retained_get(m->retained, r->message.topic) != NULL
                   ? IMPORT_PRESENT
                   : IMPORT_DONE;
    }
    const struct session *s =
        r->type == IMPORT_SESSION ? session_by_name(m, r->client_id) : NULL;
    if (s == NULL) {
        return IMPORT_DONE;
    }
    return !is_untouched(s)    ? IMPORT_IN_USE
           : is_complete(m, s) ? IMPORT_PRESENT
                               : IMPORT_DONE;
}

/* The caller releases the body. */
static struct body *add_body(struct machine *m, struct message_parts parts)
{
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms =
        calendar_cluster_time(m->clock.calendar, parts.expires_ms);
    struct message *message = message_create(&parts);
    struct body *body = body_add(m->bodies, machine_new_id(m), message);
    message_unref(message);
    return body;
}

static enum import_status apply_retained(struct machine *m,
                                         const struct import_record *r)
{
    const struct import_capacity left = import_capacity(m);
    if (import_preview(m, r) != IMPORT_DONE) {
        return IMPORT_PRESENT;
    }
    if (left.retained == 0 ||
        left.retained_bytes < import_message_size(&r->message)) {
        return IMPORT_FULL;
    }
    struct body *body = add_body(m, r->message);
    retained_set(m->retained, body->row.key, body, m->at.index,
                 (struct holder_id){0});
    body_unref(m->bodies, body);
    return IMPORT_DONE;
}

static enum import_status apply_session(struct machine *m,
                                        const struct import_record *r)
{
    const struct import_session *from = &r->session;
    bool forever = from->expiry_s == MACHINE_EXPIRY_NEVER;
    /* This ends an unlogged session only if it began after the preview. */
    struct session *s = machine_logged_session(m, r->client_id);
    enum import_status status = import_preview(m, r);
    if (status != IMPORT_DONE) {
        return status;
    }
    if (s != NULL) {
        session_unregister(m, s);
    } else if (sessions_full(m, false)) {
        return IMPORT_FULL;
    }
    s = session_register(m, machine_new_id(m), true, r->client_id);
    /* The client's next CONNECT replaces these values. */
    session_set(
        m, s,
        &(struct command_open){.username = from->username,
                               .expiry_s = from->expiry_s,
                               .receive_max = UINT16_MAX,
                               .queue_max = from->queue_max,
                               .queue_bytes_max = from->queue_bytes_max,
                               .version = forever ? MQTT_3_1_1 : MQTT_5_0});
    s->disconnected_ms = m->at.stamp_ms;
    s->durable->end_ms =
        forever ? MACHINE_NEVER
        : from->expires_ms != 0
            ? calendar_cluster_time(m->clock.calendar, from->expires_ms)
            : machine_expires(m, from->expiry_s);
    session_schedule(m, s);
    return IMPORT_DONE;
}

static enum import_status apply_queued(struct machine *m,
                                       const struct import_record *r)
{
    enum import_status status = IMPORT_DONE;
    struct body *body = add_body(m, r->message);
    struct reader list = reader_of(r->list);
    struct import_target t;
    while (reader_left(&list) > 0 && import_target_next(&list, &t)) {
        struct session *s = session_by_name(m, t.client_id);
        const struct queue_new entry = {.body = body,
                                        .qos = t.qos,
                                        .retain = t.retain,
                                        .subscription_ids = &t.subscription_id,
                                        .subscription_id_count =
                                            t.subscription_id != 0,
                                        .accepted = true};
        if (!is_untouched(s) || is_complete(m, s)) {
            status = IMPORT_IN_USE;
        } else if (!queue_append(m, s, &entry)) {
            status = IMPORT_FULL;
        }
    }
    body_unref(m->bodies, body);
    return status;
}

/* No retained messages are replayed: the other broker has done that. */
static enum import_status apply_subscriptions(struct machine *m,
                                              const struct import_record *r)
{
    struct session *s = session_by_name(m, r->client_id);
    struct reader list = reader_of(r->list);
    struct command_filter options;
    if (!is_untouched(s)) {
        return IMPORT_IN_USE;
    }
    while (command_filter_next(&list, &options)) {
        struct filter *f = filter_make(m, options.full);
        options.exempt = false;
        if (subscription_find(f, s) == NULL) {
            (void)subscription_create(m, s, f, &options);
        }
    }
    return IMPORT_DONE;
}

/* COMMAND_IMPORT. result->id is the enum import_status. A record with several
 * targets is applied to all that can accept it, and is IMPORT_IN_USE if one
 * cannot. */
void import_apply(struct machine *m, const struct bytes *record,
                  struct machine_result *result)
{
    struct import_record r;
    result->id = IMPORT_INVALID;
    if (!import_record_decode(&r, *record)) {
        result->ignored = true;
        return;
    }
    switch (r.type) {
    case IMPORT_RETAINED:
        result->id = apply_retained(m, &r);
        return;
    case IMPORT_SESSION:
        result->id = apply_session(m, &r);
        return;
    case IMPORT_QUEUED:
        result->id = apply_queued(m, &r);
        return;
    case IMPORT_SUBSCRIPTIONS:
        result->id = apply_subscriptions(m, &r);
        return;
    }
}
