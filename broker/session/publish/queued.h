/* The copy of a decoded and authorized PUBLISH that waits in the gate or in the
 * line (core/sequencer.h). Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_QUEUED_H
#define BROKER_SESSION_PUBLISH_QUEUED_H

#include "broker/session/core/sequencer.h"
#include "broker/session/publish/publishing.h"

struct queued {
    struct sequenced entry;
    /* In the line, it waits until log_order.applied has reached this. */
    uint64_t after;
    uint32_t hash; /* of the real topic */
    uint32_t slot; /* of its acknowledgement, at QoS 1 and 2 */
    uint32_t expiry_s;
    uint32_t properties_len, payload_len;
    uint16_t topic_len, id;
    uint8_t qos;
    bool retain, dup, expires;
    bool is_job_request;    /* it is for job_failure_handle(), and not routed */
    bool is_stored;         /* whoever its receivers are */
    bool follows_long_line; /* it does not carry the rest of that line */
    bool has_address;       /* `data` begins with a struct queued_address */
    _Alignas(8) uint8_t data[];
};

static inline struct queued *queued_of(struct sequenced *e)
{
    return container_of(e, struct queued, entry);
}

/* Appends a copy of `w` to the gate. It keeps the place of its acknowledgement,
 * and its packet id at QoS 2. Sets w->has_waited. */
struct queued *queued_add(struct publishing *w, bool is_job_request);
/* Moves the first message of the gate to the line. */
void queued_move_to_line(struct session *s, struct queued *m, uint64_t after);
/* Fills `w` with views of `m`. The next call invalidates it. */
void queued_restore(struct publishing *w, struct session *s,
                    const struct queued *m);
/* Calls the plugins' `published` hook. */
void queued_report(struct session *s, const struct queued *m);
/* Frees it, after it has been published or dropped. */
void queued_remove(struct session *s, struct queued *m);

#endif
