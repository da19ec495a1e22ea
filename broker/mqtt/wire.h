/* Private helpers of the packet and property codecs: MQTT's length-prefixed
 * fields and the fixed header. Everything is bounds-checked by the reader;
 * a failure shows in reader.failed. */
#ifndef BROKER_MQTT_WIRE_H
#define BROKER_MQTT_WIRE_H

#include "base/bytes.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/reason.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>

#define WIRE_MALFORMED      (-REASON_MALFORMED_PACKET)
#define WIRE_PROTOCOL_ERROR (-REASON_PROTOCOL_ERROR)

/* Two bytes of length and that many bytes (§1.5.4, §1.5.6). */
static inline struct bytes wire_string(struct reader *r)
{
    return reader_bytes(r, reader_u16(r));
}

/* A variable byte integer in its shortest form [MQTT-1.5.5-1]. */
static inline uint32_t wire_varint(struct reader *r)
{
    uint32_t value = 0;
    for (unsigned shift = 0; shift < 28; shift += 7) {
        uint8_t byte = reader_u8(r);
        value |= (uint32_t)(byte & 0x7Fu) << shift;
        if ((byte & 0x80u) != 0) {
            continue;
        }
        if (byte == 0 && shift > 0) {
            break;
        }
        return value;
    }
    r->failed = true;
    return 0;
}

/* ---- writing at a cursor into reserved room, as bytes_put() does */

static inline uint8_t *wire_put_string(uint8_t *out, struct bytes v)
{
    assert(v.len <= UINT16_MAX);
    return bytes_put(bytes_put_u16(out, (uint16_t)v.len), v);
}

/* Bytes of a property list with its length. */
static inline size_t wire_list_size(struct bytes list)
{
    assert(list.len <= PACKET_REMAINING_MAX);
    return packet_varint_size((uint32_t)list.len) + list.len;
}

static inline uint8_t *wire_put_list(uint8_t *out, struct bytes list)
{
    return bytes_put(packet_varint_put(out, (uint32_t)list.len), list);
}

/* Makes room for a packet of `remaining` bytes after the fixed header, writes
 * that header, counts the packet as part of the buffer and returns where its
 * body goes. */
static inline uint8_t *wire_begin(struct buf *b, uint8_t first_byte,
                                  size_t remaining)
{
    assert(remaining <= PACKET_REMAINING_MAX);
    size_t head = 1 + packet_varint_size((uint32_t)remaining);
    uint8_t *out = buf_reserve(b, head + remaining);
    b->len += head + remaining;
    out[0] = first_byte;
    return packet_varint_put(out + 1, (uint32_t)remaining);
}

#endif
