#include "broker/route/prefetch.h"

#include "broker/mqtt/packet.h"

/* Empty if the packet has no topic, or a length that exceeds its body. */
static struct bytes topic_of(const struct packet_header *h, const uint8_t *body)
{
    if (h->type != PACKET_PUBLISH || h->remaining < 2) {
        return (struct bytes){0};
    }
    size_t len = (size_t)body[0] << 8 | body[1];
    return bytes_of(body + 2, len <= h->remaining - 2 ? len : 0);
}

size_t prefetch_routes(const struct router *r, struct bytes input)
{
    struct bytes topics[FILTER_PREFETCH_MAX];
    size_t count = 0;
    size_t at = 0;
    for (unsigned i = 0; i < FILTER_PREFETCH_MAX; i++) {
        struct packet_header h;
        size_t left = input.len - at;
        if (packet_header_decode(&h, input.p + at, left, NULL) <= 0 ||
            h.remaining > left - h.size) {
            at = input.len;
            break;
        }
        struct bytes topic = topic_of(&h, input.p + at + h.size);
        if (topic.len > 0 &&
            (count == 0 || !bytes_equal(topic, topics[count - 1]))) {
            topics[count++] = topic;
        }
        at += (size_t)h.size + h.remaining;
    }
    if (count < 2) {
        return input.len;
    }
    router_prefetch(r, topics, count);
    return at;
}
