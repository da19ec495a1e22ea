/* A tag is a marker, a byte with a bit for each field that is not 0, and those
 * fields. */
#include "broker/mqtt/identity.h"

#include <assert.h>

/* Neither a timer's tag nor the length of a client id begins with this byte. */
#define MARKER 0xFEU
#define FIELDS 5U

static uint64_t or_else(uint64_t value, uint64_t usual)
{
    return value != 0 ? value : usual;
}

struct message_identity identity_of(const struct message_parts *message,
                                    uint64_t number)
{
    struct message_identity found = identity_tag_decode(message->publisher);
    found.id.time_ms = or_else(found.id.time_ms, message->published_ms);
    found.id.number = or_else(found.id.number, number);
    found.original = found.original.number != 0 ? found.original : found.id;
    found.date_ms = or_else(found.date_ms, message->published_ms);
    return found;
}

uint64_t identity_number(struct bytes publisher, uint64_t number)
{
    return or_else(identity_tag_decode(publisher).id.number, number);
}

size_t identity_tag_size(struct bytes publisher)
{
    if (publisher.len < 2 || publisher.p[0] != MARKER ||
        publisher.p[1] >> FIELDS != 0) {
        return 0;
    }
    size_t size =
        2 + (size_t)__builtin_popcount(publisher.p[1]) * sizeof(uint64_t);
    return size <= publisher.len ? size : 0;
}

struct message_identity identity_tag_decode(struct bytes publisher)
{
    uint64_t fields[FIELDS] = {0};
    if (identity_tag_size(publisher) > 0) {
        struct reader r = reader_of(publisher);
        unsigned present = reader_u16(&r);
        for (unsigned i = 0; i < FIELDS; i++) {
            fields[i] = (present >> i & 1U) != 0 ? reader_u64(&r) : 0;
        }
    }
    return (struct message_identity){
        {fields[0], fields[1]}, {fields[2], fields[3]}, fields[4]};
}

struct bytes identity_all_tags(struct bytes publisher)
{
    return bytes_of(publisher.p, identity_tag_size(publisher) +
                                     timer_tag_decode(publisher).encoded.len);
}

void identity_tag_set(struct message_parts *message,
                      const struct message_identity *tag, uint8_t *storage)
{
    const uint64_t fields[FIELDS] = {tag->id.time_ms, tag->id.number,
                                     tag->original.time_ms,
                                     tag->original.number, tag->date_ms};
    struct reader old = reader_of(message->publisher);
    (void)reader_bytes(&old, identity_tag_size(message->publisher));
    assert(reader_left(&old) <= IDENTITY_PUBLISHER_MAX - IDENTITY_TAG_MAX);
    unsigned present = 0;
    uint8_t *end = storage + 2;
    for (unsigned i = 0; i < FIELDS; i++) {
        if (fields[i] != 0) {
            present |= 1U << i;
            end = bytes_put_u64(end, fields[i]);
        }
    }
    storage[0] = MARKER;
    storage[1] = (uint8_t)present;
    end = bytes_put(end, reader_bytes(&old, reader_left(&old)));
    message->publisher = bytes_of(storage, (size_t)(end - storage));
}

void identity_pin(struct message_parts *message, uint64_t number,
                  uint8_t *storage)
{
    struct message_identity tag = identity_tag_decode(message->publisher);
    tag.id.number = or_else(tag.id.number, number);
    identity_tag_set(message, &tag, storage);
}
