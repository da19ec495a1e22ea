/* Passes client events and message hooks on to the plugins. */
#include "broker/auth/internal.h"

static void event(void *ctx, const struct session_identity *who,
                  enum session_event what, uint8_t reason)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        return;
    }
    struct avocet_client client = access_client_of(who, l);
    host_event(a->host, l->policy.realm, &client,
               what == SESSION_EVENT_CONNECTED ? AVOCET_CONNECTED
                                               : AVOCET_DISCONNECTED,
               reason);
}

static uint8_t hooks(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, listener);
    return l != NULL ? host_hooks(a->host, l->policy.realm) : 0;
}

static struct avocet_message message_of(const struct session_message *m)
{
    return (struct avocet_message){.struct_size = sizeof(struct avocet_message),
                                   .qos = m->qos,
                                   .retain = m->retain,
                                   .topic = text_of(m->topic),
                                   .payload = text_of(m->payload),
                                   .properties = text_of(m->properties)};
}

static void take_change(struct bytes *part, struct avocet_text before,
                        struct avocet_text after)
{
    if (after.data != before.data) {
        *part = bytes_of_text(after);
    }
}

static bool hook_publish(void *ctx, const struct session_identity *who,
                         struct session_message *m, struct buf *parts)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        return false;
    }
    struct avocet_client client = access_client_of(who, l);
    const struct avocet_message before = message_of(m);
    struct avocet_message after = before;
    bool goes_on =
        host_publish(a->host, l->policy.realm, &client, &after, parts);
    take_change(&m->topic, before.topic, after.topic);
    take_change(&m->payload, before.payload, after.payload);
    take_change(&m->properties, before.properties, after.properties);
    return goes_on;
}

static void hook_published(void *ctx, const struct session_identity *who,
                           const struct session_message *m)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l != NULL) {
        struct avocet_client client = access_client_of(who, l);
        const struct avocet_message message = message_of(m);
        host_published(a->host, l->policy.realm, &client, &message);
    }
}

static bool hook_deliver(void *ctx, const struct session_identity *who,
                         const struct session_message *m)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l == NULL) {
        return false;
    }
    struct avocet_client client = access_client_of(who, l);
    const struct avocet_message message = message_of(m);
    return host_deliver(a->host, l->policy.realm, &client, &message);
}

static void hook_filter(void *ctx, const struct session_identity *who,
                        bool remove, struct bytes *filter, struct buf *part)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l != NULL) {
        struct avocet_client client = access_client_of(who, l);
        const struct avocet_text before = text_of(*filter);
        struct avocet_text after = before;
        host_filter(a->host, l->policy.realm, &client, remove, &after, part);
        take_change(filter, before, after);
    }
}

static void hook_welcome(void *ctx, const struct session_identity *who,
                         struct buf *filters)
{
    struct access *a = ctx;
    const struct listener_options *l = access_listener_of(a, who->listener);
    if (l != NULL) {
        struct avocet_client client = access_client_of(who, l);
        host_welcome(a->host, l->policy.realm, &client, filters);
    }
}

void access_bind_hooks(struct session_access *table)
{
    table->event = event;
    table->hooks = hooks;
    table->publish = hook_publish;
    table->published = hook_published;
    table->deliver = hook_deliver;
    table->filter = hook_filter;
    table->welcome = hook_welcome;
}
