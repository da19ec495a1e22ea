/* Frames between nodes: u32 length of what follows, u8 kind, body. Pure.
 * The same framing carries the hello, the control links and the snapshot
 * streams; the hello says which protocol version follows.
 *
 * Limits: a frame's length is checked against the reader's maximum before
 * anything is buffered for it. */
#ifndef CLUSTER_WIRE_H
#define CLUSTER_WIRE_H

#include "base/bytes.h"

/* Version of everything behind the hello's first ten bytes. */
#define WIRE_VERSION    3u
#define WIRE_HEADER_LEN 5u
/* Largest length field: kind and body. On a control link; hello and snapshot
 * streams have smaller ones of their own. */
#define WIRE_FRAME_MAX    (32u << 20)
#define WIRE_HELLO_MAX    256u
#define WIRE_SNAPSHOT_MAX (256u << 10)

enum wire_kind {
    /* hello.h */
    WIRE_HELLO = 1,
    WIRE_CHALLENGE = 2,
    WIRE_PROOF = 3,
    WIRE_ACCEPT = 4,
    WIRE_REFUSE = 5,
    /* control links */
    WIRE_PING = 16,    /* keepalive; optional: u8 features, link_hint.h */
    WIRE_CORE = 17,    /* a frame of the core */
    WIRE_REQUEST = 18, /* u64 number, body */
    WIRE_ANSWER = 19,  /* u64 number, body */
    /* control links, to a peer that has announced them */
    WIRE_FRAGMENT = 20, /* the next bytes of the ordered frames */
    WIRE_MARK = 21,     /* three u64: struct send_mark */
    WIRE_ECHO = 22,     /* the same, returned with its arrival time */
    /* snapshot streams */
    WIRE_SNAPSHOT_DATA = 32,
    WIRE_SNAPSHOT_END = 33,    /* empty: nothing follows */
    WIRE_SNAPSHOT_RESULT = 34, /* u8: 1 staged and durable, 0 not */
};

struct wire_frame {
    uint8_t kind;      /* enum wire_kind, or one that is not known here */
    struct bytes body; /* in the input */
};

/* Reads one frame whose length field is at most `max`. Returns the bytes used,
 * 0 when the frame is not whole yet, ERR_TOOBIG or ERR_CORRUPT (length 0). */
long wire_decode(struct wire_frame *out, struct bytes in, size_t max);

/* Bytes that are missing for the frame that `in` begins with; 1 when even its
 * length is not known. The length was accepted by wire_decode() before. */
size_t wire_missing(struct bytes in);

void wire_encode(struct buf *out, enum wire_kind kind, struct bytes body);
/* The caller adds the body. */
void wire_encode_header(struct buf *out, enum wire_kind kind, size_t body_len);
/* A body in two parts. */
void wire_encode_parts(struct buf *out, enum wire_kind kind, struct bytes head,
                       struct bytes body);
/* A body that begins with a number. */
void wire_encode_numbered(struct buf *out, enum wire_kind kind, uint64_t number,
                          struct bytes body);

#endif
