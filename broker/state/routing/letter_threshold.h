/* The size of all lanes together, in bytes of pages, beyond which the leader
 * trims dead letters. It is normally letters_trim_percent() of
 * queue_disk_max.
 *
 * A bound that an operator has lowered deletes nothing at once: the threshold
 * starts at the present size, and follows the lanes down. A new leader starts
 * in the same way. This keeps the dead letters that exist then. It gives new
 * ones no room that other messages need.
 *
 * Nothing here is replicated. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_LETTER_THRESHOLD_H
#define BROKER_STATE_ROUTING_LETTER_THRESHOLD_H

#include <stdbool.h>
#include <stdint.h>

struct machine;

/* The next review is a new leader's first, and nothing is trimmed before it.
 * Call it on a follower, whose threshold would be stale if it led. */
void letter_threshold_restart(struct machine *m);
/* Updates the threshold, usually in constant time. False if there is certainly
 * nothing to trim. */
bool letter_threshold_review(struct machine *m, uint64_t now_ms);
/* After a review: lowers a high threshold by what the dead letters have grown.
 * Linear in the number of lists. */
void letter_threshold_limit_growth(struct machine *m);
/* The lanes have grown by up to so many bytes that are no new messages. These
 * displace no dead letter, unless offline sessions would soon miss messages. */
void letter_threshold_spare(struct machine *m, uint64_t growth_bytes);
/* Bytes of pages that the lanes have beyond the threshold. */
uint64_t letter_threshold_excess(const struct machine *m);

#endif
