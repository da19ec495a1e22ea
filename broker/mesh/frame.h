/* Frames of the mesh, after the hello of a connection:
 *
 *   length u32 (of what follows), kind u8, then by kind
 *   START   version u8, sender u64, receiver u64 (incarnations), base u64
 *   ACK     seq u64: everything up to it has arrived
 *   DATA    seq, after, group, member: uvarints; then message_encode()
 *   PING
 *   LAG     subscriber u64, publisher u64, is_sole u8; from MESH_LAG_LEVEL on
 *
 * The dialer sends START first, answered by ACK; then DATA and PING; the
 * acceptor sends ACK and LAG. Pure. */
#ifndef BROKER_ROUTE_MESH_FRAME_H
#define BROKER_ROUTE_MESH_FRAME_H

#include "base/bytes.h"
#include "broker/mqtt/lag_notice.h"
#include "broker/mqtt/message.h"

#include <stdint.h>
#include <sys/types.h>

enum mesh_frame_kind {
    MESH_FRAME_START = 1,
    MESH_FRAME_ACK,
    MESH_FRAME_DATA,
    MESH_FRAME_PING,
    MESH_FRAME_LAG,
};

#define MESH_FRAME_VERSION 1u
/* A message of the largest size, and what is around it. */
#define MESH_FRAME_MAX (PACKET_REMAINING_MAX + 1024u)

struct mesh_start {
    uint64_t sender, receiver; /* incarnations */
    uint64_t base;             /* number of the first frame on offer */
};
struct mesh_data {
    uint64_t seq, after, group, member;
};

struct mesh_frame {
    uint8_t kind;
    union {
        struct mesh_start start;
        struct lag_notice lag;
    };
    struct mesh_data data;      /* ACK: seq */
    struct message_parts parts; /* DATA: views into the input */
};

/* > 0: bytes used; 0: incomplete; ERR_CORRUPT, ERR_VERSION or ERR_TOOBIG. */
ssize_t mesh_frame_decode(struct mesh_frame *out, const uint8_t *src,
                          size_t len);

void mesh_frame_start(struct buf *out, const struct mesh_start *start);
void mesh_frame_ack(struct buf *out, uint64_t seq);
void mesh_frame_data(struct buf *out, const struct mesh_data *data,
                     const struct message *m);
void mesh_frame_ping(struct buf *out);
void mesh_frame_lag(struct buf *out, const struct lag_notice *notice);

#endif
