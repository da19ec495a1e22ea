/* The messages that a reader cannot get, because its stream has deleted them or
 * its filter leaves them out. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_STREAM_GAPS_H
#define BROKER_STATE_MODEL_STREAM_GAPS_H

#include "broker/state/ground/groups/stream.h"
#include "broker/state/model/streams.h"

#define STREAM_ENDS_MAX 256U /* deleted streams that are remembered */
/* Beside STREAM_PROPERTY_SKIPPED, if that is not exact. */
#define STREAM_PROPERTY_BOUND "stream-skipped-bound"

struct stream_gap {
    uint64_t count;
    enum count_bound bound;
};

/* The deleted streams of one name. */
struct stream_end {
    uint64_t ts;    /* of their last message */
    uint64_t count; /* of all that they ever stored */
};

/* Includes earlier streams of the same name. Empty for STREAM_EARLIEST and
 * STREAM_LATEST, and below STREAM_GAPS_LEVEL. */
struct stream_gap stream_gap_since(const struct machine *m,
                                   const struct stream_info *s,
                                   uint64_t offset);
/* The part of that gap which retention has deleted from this stream. */
struct stream_gap stream_trimmed_since(const struct stream_info *s,
                                       uint64_t offset);
/* A reader's messages from `offset` on that its stream could not store. */
struct stream_gap stream_missed_since(const struct group_position *at,
                                      uint64_t offset);
/* True if it has deleted messages, but only below STREAM_GAPS_LEVEL, so that
 * their offsets are unknown. A search that ends at its oldest message has then
 * found STREAM_GAP_UNKNOWN. */
bool stream_lacks_marks(const struct stream_info *s);
#define STREAM_GAP_UNKNOWN ((struct stream_gap){1, BOUND_UNKNOWN})
/* Remembers the last offset of a stream that is being deleted. */
void stream_remember_end(struct machine *m, const struct group *stream);
/* Zero if no deleted stream of this name is known. */
struct stream_end stream_earlier_end(const struct machine *m,
                                     struct bytes wanted);

#define STREAM_MISMATCH_SIZE 256U /* bytes, with the terminator */

/* False if the reader leaves out every topic of the stream's filter. */
bool stream_may_match(const struct stream_filter *reader, struct bytes stored);
/* True if the group reads a stream that is missing, or that has none of its
 * topics. Only then it writes the cause and the remedy to `out`. */
bool stream_mismatch(const struct group *g, char out[STREAM_MISMATCH_SIZE]);
/* May the reader leave out messages that are counted for it? */
bool stream_reader_filters(const struct group *g);
/* Of any group's depth, and of a reader's lag. */
enum count_bound group_depth_bound(const struct group *g);
/* "at_least", "at_most" or "unknown"; NULL for BOUND_EXACT. */
const char *count_bound_name(enum count_bound bound);

#endif
