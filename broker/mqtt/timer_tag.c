#include "broker/mqtt/timer_tag.h"

#include "broker/mqtt/identity.h"

/* No length of a client id begins with this byte. */
#define MARKER 0xFFU

static bool fits(struct bytes name)
{
    return name.len > 0 && name.len <= SCHEDULE_ID_MAX;
}

struct bytes timer_tag_encode(uint8_t *out, struct bytes name, uint64_t id)
{
    if (!fits(name)) {
        return (struct bytes){0};
    }
    out[0] = MARKER;
    out[1] = (uint8_t)name.len;
    const uint8_t *end = bytes_put_u64(bytes_put(out + 2, name), id);
    return bytes_of(out, (size_t)(end - out));
}

struct timer_tag timer_tag_decode(struct bytes publisher)
{
    struct reader r = reader_of(publisher);
    struct timer_tag tag = {0};
    (void)reader_bytes(&r, identity_tag_size(publisher));
    const uint8_t *start = r.p;
    if (reader_u8(&r) != MARKER) {
        return tag;
    }
    tag.name = reader_bytes(&r, reader_u8(&r));
    tag.id = reader_u64(&r);
    tag.encoded = bytes_of(start, (size_t)(r.p - start));
    return !r.failed && fits(tag.name) ? tag : (struct timer_tag){0};
}
