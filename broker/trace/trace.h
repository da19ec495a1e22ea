/* Traces: what certain clients send and are sent, packet by packet, as lines in
 * a file. While a worker has no trace, each read and write tests one pointer
 * and nothing else.
 *
 * A trace is shared by workers and whoever reads it; the file has no name and
 * is gone with the last reference. It holds TRACE_BYTES_MAX and then no more.
 */
#ifndef BROKER_NET_TRACE_H
#define BROKER_NET_TRACE_H

#include "broker/session/session.h"

#include <sys/uio.h>

#define TRACES_MAX        30u /* at one time */
#define TRACE_BYTES_MAX   (4u << 20)
#define TRACE_PAYLOAD_MAX 1024u /* bytes of a payload that are shown */

enum trace_subject { TRACE_CLIENT, TRACE_TOPIC, TRACE_ADDRESS };
enum trace_payload { TRACE_HIDDEN, TRACE_TEXT, TRACE_HEX };

struct trace {
    enum trace_subject by;
    struct buf subject; /* client id, topic filter, or address */
    enum trace_payload payload;
    int fd;
    _Atomic uint64_t size; /* of what was written, and of what was not */
    _Atomic unsigned refs;
};

/* The file is made in `dir`. NULL when that fails; errno says why. */
struct trace *trace_create(enum trace_subject by, struct bytes subject,
                           enum trace_payload payload, const char *dir);
struct trace *trace_ref(struct trace *t);
void trace_unref(struct trace *t);
/* Appends whole lines. Any thread. */
void trace_write(struct trace *t, struct bytes lines);
/* Bytes that can be read. */
uint64_t trace_size(const struct trace *t);
/* Appends at most `max` bytes of the file behind `position`. */
void trace_read(const struct trace *t, uint64_t position, size_t max,
                struct buf *out);

/* ---- one packet. Pure. */
struct trace_packet {
    bool received;   /* by this node */
    uint8_t version; /* enum mqtt_version */
    uint8_t type, flags;
    uint32_t remaining;
    struct bytes body; /* its beginning at least */
};
/* PUBLISH to a topic that the filter matches, or SUBSCRIBE and UNSUBSCRIBE of
 * that filter. */
bool trace_packet_is_about(const struct trace_packet *p, struct bytes filter);
/* "received PUBLISH qos=1 topic=\"a/b\" payload=(12 bytes)"; passwords and
 * wills are left out. */
void trace_packet_text(const struct trace_packet *p, enum trace_payload payload,
                       struct buf *out);

/* ---- a worker's side: it has one while there are traces */
struct tracer;
struct tracer *tracer_create(struct trace *const *traces, size_t count);
void tracer_destroy(struct tracer *t); /* accepts NULL */
/* Others instead; what is known of connections stays. */
void tracer_set(struct tracer *t, struct trace *const *traces, size_t count);

/* Whose bytes they are: any pointer that is its own. */
struct trace_end {
    const void *connection;
    const struct session *session; /* NULL: it is over */
};
/* Whole packets that its session has consumed. `unwritten`: what goes out to it
 * begins in the middle of a packet. */
void tracer_received(struct tracer *t, const struct trace_end *from,
                     struct bytes packets, bool unwritten);
/* The first n bytes of iov were written; `left` wait behind them. */
void tracer_sent(struct tracer *t, const struct trace_end *to,
                 const struct iovec *iov, size_t n, size_t left);
void tracer_forget(struct tracer *t, const void *connection);

#endif
