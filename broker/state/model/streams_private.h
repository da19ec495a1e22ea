/* What the machine's other files need of streams. Private to broker/state. */
#ifndef BROKER_STATE_MODEL_STREAMS_PRIVATE_H
#define BROKER_STATE_MODEL_STREAMS_PRIVATE_H

#include "broker/mqtt/share.h"
#include "broker/state/model/streams.h"

/* The filter of the built-in stream's group. No client can publish to it. */
#define STREAM_HISTORY_FILTER  STREAM_TOPIC "/" STREAM_HISTORY
#define STREAM_RESERVE_DIVISOR 5U /* of the history's size */

uint64_t stream_history_max_bytes(const struct machine *m);
/* The same for another queue_disk_max. */
uint64_t stream_history_bytes_at(uint64_t disk_max);

/* False if the setting is not a stream's. */
bool stream_name_of_setting(struct bytes setting, struct bytes *name);
/* The view points into `value`. False if it is empty or malformed. */
bool stream_record_decode(struct stream_record *out, struct bytes value);

/* NULL if there is no such stream. The built-in one has no group until
 * stream_declare() is called for it. */
struct group *stream_group(const struct machine *m, struct bytes name);
/* The same, but it creates the group of a stream that exists. */
struct group *stream_declare(struct machine *m, struct bytes name);
/* Is this the group of STREAM_HISTORY_STEPS? */
bool stream_is_of_steps(const struct group *stream);
/* Is this the name of a stream's or a private reader's group? No client may
 * join those by name. */
bool stream_reserves_group(const struct machine *m, struct bytes group);
/* Is this the group of an existing stream? */
bool stream_owns_group(const struct machine *m, struct bytes group,
                       struct bytes filter);
/* Changes the policy of a stream's group, or of a reader. */
void stream_adjust_policy(const struct machine *m, struct bytes group,
                          struct bytes filter, struct share_policy *p);

/* Sets what the stream's group holds: all but `record` and `built_in`. */
void stream_describe(const struct group *stream, struct stream_info *out);
/* False if retention would delete a message of this message_size() at once, and
 * all others with it. */
bool stream_can_hold(const struct machine *m, const struct group *stream,
                     size_t size);
/* For the lane of a stream: the bytes that retention wants removed, and the
 * time up to which records are too old (0: none). */
uint64_t stream_excess_bytes(const struct machine *m, const struct lane *lane);
uint64_t stream_cutoff_ms(const struct machine *m, const struct lane *lane,
                          uint64_t now_ms);
/* The last part of that excess, which is within the stream's own limits and
 * goes only because the streams' share of the disk is too small. It is 0 for
 * the history. The second function asks about any queue_disk_max. */
uint64_t stream_lane_evicted_bytes(const struct machine *m,
                                   const struct lane *lane);
uint64_t stream_evicted_bytes(const struct machine *m,
                              const struct stream_info *s, uint64_t disk_max);
/* Its max_bytes, or less if messages like those that it has would exceed its
 * share first. */
uint64_t stream_capacity_bytes(const struct machine *m,
                               const struct stream_info *s);
/* For the leader: wakes the lanes of all streams if a setting has changed,
 * because their limits follow from the disk's bound and from each other. Also
 * wakes the spare lane if the others need its space. */
void streams_review_space(struct machine *m);
/* The record's note is appended to `note`. */
struct lane_record stream_message_record(const struct stream_message *message,
                                         struct buf *note);

#endif
