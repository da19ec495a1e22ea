/* The flat form of a message, as it comes from the log, a link or a row; what
 * is accepted is delivered in every version. */
#include "base/error.h"
#include "broker/mqtt/message.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void deliver(const struct message *m, int version)
{
    static const uint32_t ids[] = {1, 268435455};
    struct message_delivery d = {.version = version,
                                 .qos = m->qos,
                                 .dup = true,
                                 .id = 1,
                                 .subscription_ids = ids,
                                 .subscription_id_count = 2,
                                 .now_ms = m->published_ms};
    struct buf wire = {0};
    message_publish_encode(&wire, m, &d);
    assert(wire.len == message_publish_size(m, &d));
    buf_close(&wire);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct message_parts parts;
    struct reader r = reader_of(bytes_of(data, size));
    int rc = message_decode(&parts, &r);
    if (rc != 0) {
        assert(rc == ERR_CORRUPT);
        return 0;
    }
    struct message *m = message_create(&parts);
    struct buf flat = {0};
    message_encode(&flat, m);
    struct message_parts again;
    r = reader_of(buf_bytes(&flat));
    rc = message_decode(&again, &r);
    assert(rc == 0 && reader_done(&r));
    assert(bytes_equal(parts.topic, again.topic) &&
           bytes_equal(parts.properties, again.properties) &&
           bytes_equal(parts.payload, again.payload));
    deliver(m, MQTT_3_1_1);
    deliver(m, MQTT_5_0);
    buf_close(&flat);
    message_unref(m);
    return 0;
}
