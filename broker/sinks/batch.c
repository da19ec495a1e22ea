#include "broker/sinks/batch.h"

#include "base/mem.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/property.h"

#include <assert.h>

#define HEX_DIGITS 16u /* of 64 bits */

static void put_hex(char *out, uint64_t value)
{
    for (size_t i = HEX_DIGITS; i-- > 0; value >>= 4) {
        out[i] = "0123456789abcdef"[value & 0xfu];
    }
    out[HEX_DIGITS] = '\0';
}

static const char *put_id(char *out, struct message_id id)
{
    put_hex(out, id.time_ms);
    put_hex(out + HEX_DIGITS, id.number);
    return out;
}

static void read_properties(struct sink_batch_buffer *b,
                            struct sink_message *out, struct bytes list)
{
    struct reader r = reader_of(list);
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_CONTENT_TYPE) {
            out->content_type = p.value;
        } else if (p.id == PROPERTY_RESPONSE_TOPIC) {
            out->response_topic = p.value;
        } else if (p.id == PROPERTY_CORRELATION_DATA) {
            out->correlation_data = p.value;
        } else if (p.id == PROPERTY_USER) {
            b->properties =
                mem_grow(b->properties, &b->property_cap, b->property_count + 1,
                         sizeof *b->properties);
            b->properties[b->property_count++] =
                (struct sink_property){p.value, p.pair};
            out->user_property_count++;
        }
    }
}

static void reserve(struct sink_batch_buffer *b, size_t count)
{
    if (count > b->cap) {
        b->messages =
            mem_grow(b->messages, &b->cap, count, sizeof *b->messages);
        b->publishers =
            mem_realloc(b->publishers, b->cap * sizeof *b->publishers);
        b->attempts = mem_realloc(b->attempts, b->cap * sizeof *b->attempts);
        b->ids = mem_realloc(b->ids, b->cap * sizeof *b->ids);
    }
}

struct sink_batch sink_batch_build(struct sink_batch_buffer *b,
                                   const struct sink_item *items, size_t count,
                                   bool ordered)
{
    assert(count > 0 && count <= SINK_BATCH_MAX);
    reserve(b, count);
    b->property_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct message *m = items[i].message;
        const struct message_parts parts = message_parts_of(m);
        const struct message_identity identity =
            identity_of(&parts, items[i].id);
        const char *id = put_id(b->ids[i][0], identity.id);
        const char *original_id = identity.original.number != identity.id.number
                                      ? put_id(b->ids[i][1], identity.original)
                                      : id;
        b->messages[i] =
            (struct sink_message){.id = id,
                                  .topic = message_topic(m),
                                  .payload = message_payload(m),
                                  .qos = m->qos,
                                  .retain = m->retain,
                                  .published_ms = identity.date_ms};
        b->attempts[i] =
            (struct sink_attempt){original_id, items[i].failures + 1};
        read_properties(b, &b->messages[i], message_properties(m));
        message_publisher_decode(message_publisher(m),
                                 &b->publishers[i].client_id,
                                 &b->publishers[i].username);
    }
    /* Only now has the array stopped moving. */
    for (size_t i = 0, first = 0; first < b->property_count; i++) {
        b->messages[i].user_properties = b->properties + first;
        first += b->messages[i].user_property_count;
    }
    return (struct sink_batch){b->messages,   count,       ordered,
                               b->publishers, b->attempts, 0};
}

void sink_batch_buffer_close(struct sink_batch_buffer *b)
{
    mem_free(b->messages);
    mem_free(b->publishers);
    mem_free(b->attempts);
    mem_free(b->ids);
    mem_free(b->properties);
}
