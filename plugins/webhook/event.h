/* What happened, copied by who saw it and told by another thread. */
#ifndef PLUGINS_WEBHOOK_EVENT_H
#define PLUGINS_WEBHOOK_EVENT_H

#include "base/bytes.h"
#include "base/inbox.h"
#include "base/list.h"
#include "plugins/api/avocet_plugin.h"

enum event_kind {
    EVENT_CONNECTED,
    EVENT_DISCONNECTED,
    EVENT_PUBLISHED,
    EVENT_STOP, /* none: the sender ends */
};

struct event {
    struct inbox_item item; /* its type is the kind */
    struct list link;
    size_t size;    /* bytes of it all */
    uint64_t at_ms; /* UNIX time */
    uint8_t reason; /* EVENT_DISCONNECTED */
    uint8_t qos, retain;
    struct bytes client_id, username, address;
    struct bytes topic, payload; /* EVENT_PUBLISHED */
    char text[];
};

/* `message` may be NULL. Freed with mem_free(). */
struct event *event_create(enum event_kind kind,
                           const struct avocet_client *client,
                           const struct avocet_message *message,
                           uint64_t at_ms);

/* Appends it as a JSON object, with EMQX's names. A payload that is no UTF-8 is
 * in Base64, and payload_encoding says so. */
void event_tell(struct buf *out, const struct event *e);

#endif
