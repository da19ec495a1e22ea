/* Finds readers that can get no message. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_STREAM_MATCH_H
#define BROKER_STATE_MODEL_STREAM_MATCH_H

#include "broker/state/model/streams.h"

#define STREAM_MISMATCH_SIZE 256U /* bytes, with the terminator */

/* False if the reader leaves out every topic of the stream's filter. */
bool stream_may_match(const struct stream_filter *reader, struct bytes stored);
/* True if the group reads a stream that is missing, or that has none of its
 * topics. Only then it writes the cause and the remedy to `out`. */
bool stream_mismatch(const struct group *g, char out[STREAM_MISMATCH_SIZE]);

#endif
