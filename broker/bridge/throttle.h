/* Limits the rate towards a broker that throttles by ignoring messages. There
 * is no limit until an acknowledgement is missing. The limit then starts below
 * the rate that the broker has acknowledged, rises slowly, and ends when it no
 * longer holds anything back.
 *
 * Pure: times are arguments, in milliseconds. Zero-initialized is valid. */
#ifndef BROKER_BRIDGE_THROTTLE_H
#define BROKER_BRIDGE_THROTTLE_H

#include <stdbool.h>
#include <stdint.h>

struct throttle {
    uint32_t rate;    /* messages per second; 0: no limit */
    uint64_t next_us; /* when the next message is due */
    uint64_t review_ms;
    uint32_t rises;   /* since the last loss; each is larger */
    bool was_reached; /* since the last review */
    uint64_t second_ms;
    uint32_t acks; /* in the second that began then */
    uint32_t peak; /* of `acks`, since the last loss */
};

/* May a waiting message be sent now? If so, it is counted. */
bool throttle_admit(struct throttle *t, uint64_t now_ms);
void throttle_note_ack(struct throttle *t, uint64_t now_ms);
void throttle_note_loss(struct throttle *t, uint64_t now_ms);

#endif
