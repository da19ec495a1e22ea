#include "plugins/webhook/event.h"

#include "base/base64.h"
#include "base/mem.h"

#include <jansson.h>
#include <stdlib.h>

static struct bytes keep(char **to, struct avocet_text text)
{
    struct bytes kept = bytes_of(*to, text.size);
    memcpy(*to, text.data, text.size);
    *to += text.size;
    return kept;
}

struct event *event_create(enum event_kind kind,
                           const struct avocet_client *client,
                           const struct avocet_message *message, uint64_t at_ms)
{
    static const struct avocet_message none = {.topic.data = "",
                                               .payload.data = ""};
    const struct avocet_message *m = message != NULL ? message : &none;
    size_t size = sizeof(struct event) + client->client_id.size +
                  client->username.size + client->address.size + m->topic.size +
                  m->payload.size;
    struct event *e = mem_alloc(size);
    char *to = e->text;
    *e = (struct event){.item.type = (int)kind,
                        .size = size,
                        .at_ms = at_ms,
                        .qos = m->qos,
                        .retain = m->retain};
    e->client_id = keep(&to, client->client_id);
    e->username = keep(&to, client->username);
    e->address = keep(&to, client->address);
    e->topic = keep(&to, m->topic);
    e->payload = keep(&to, m->payload);
    return e;
}

/* ---- telling */
static void set_text(json_t *o, const char *name, struct bytes text)
{
    (void)json_object_set_new(
        o, name,
        json_stringn(text.len > 0 ? (const char *)text.p : "", text.len));
}

static void set_payload(json_t *o, struct bytes payload)
{
    json_t *text = json_stringn(payload.len > 0 ? (const char *)payload.p : "",
                                payload.len);
    bool plain = text != NULL;
    if (!plain) {
        struct buf encoded = {0};
        base64_encode(&encoded, payload, true);
        text = json_stringn((const char *)encoded.data, encoded.len);
        buf_close(&encoded);
    }
    (void)json_object_set_new(o, "payload", text);
    (void)json_object_set_new(o, "payload_encoding",
                              json_string(plain ? "plain" : "base64"));
}

void event_tell(struct buf *out, const struct event *e)
{
    static const char *const names[] = {[EVENT_CONNECTED] = "client.connected",
                                        [EVENT_DISCONNECTED] =
                                            "client.disconnected",
                                        [EVENT_PUBLISHED] = "message.publish"};
    json_t *o = json_object();
    (void)json_object_set_new(o, "event", json_string(names[e->item.type]));
    (void)json_object_set_new(o, "timestamp",
                              json_integer((json_int_t)e->at_ms));
    set_text(o, "clientid", e->client_id);
    set_text(o, "username", e->username);
    set_text(o, "peerhost", e->address);
    if (e->item.type == EVENT_DISCONNECTED) {
        (void)json_object_set_new(o, "reason_code", json_integer(e->reason));
    }
    if (e->item.type == EVENT_PUBLISHED) {
        set_text(o, "topic", e->topic);
        (void)json_object_set_new(o, "qos", json_integer(e->qos));
        (void)json_object_set_new(o, "retain", json_boolean(e->retain != 0));
        set_payload(o, e->payload);
    }
    char *text = json_dumps(o, JSON_COMPACT);
    buf_add_str(out, text != NULL ? text : "{}");
    free(text);
    json_decref(o);
}
