/* Appends to streams, and keeps the positions of their readers; see streams.h.
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_STREAM_READERS_H
#define BROKER_STATE_MODEL_STREAM_READERS_H

#include "broker/state/model/stream_gaps.h"
#include "broker/state/model/streams.h"

/* Readers that the appends of one log entry may visit. The others fall behind,
 * and get copies from the leader. */
#define STREAM_VISITS_PER_ENTRY 32768U

/* Appends a message to the stream of this group, and gives it to the readers
 * that have caught up. Returns its `ts`, or 0 if the lane is full. */
uint64_t stream_append(struct machine *m, struct group *stream, uint64_t id,
                       const struct message_parts *message,
                       const struct group_origin *origin);
/* Copies the record that `history` has just got to STREAM_HISTORY_RESERVE. */
struct lane *stream_reserve_history(struct machine *m,
                                    const struct group *history,
                                    struct bytes record);
/* Appends an encoded history_record to STREAM_HISTORY_STEPS, and returns its
 * `ts`, which is later than `after_ts`. Returns 0 if the disk is full. */
uint64_t stream_append_step(struct machine *m, struct bytes record,
                            uint64_t after_ts);
/* Appends an encoded history_record to STREAM_HISTORY. It also returns 0 below
 * STREAM_LEVEL, outside the log, and on a full disk; the caller counts that. It
 * assigns jobs, so call it from the loop of machine_groups_finish(), not from a
 * groups_events call. `*stream` caches the stream's group within one command;
 * it is NULL at first. */
uint64_t stream_append_history(struct machine *m, struct group **stream,
                               struct bytes record);

/* Makes a durable group a reader, at this offset. If it is one already, its
 * waiting jobs are removed. Its stream need not exist. Assigns nothing. */
void stream_reader_seek(struct machine *m, struct group *g, uint64_t offset);
/* The same for a reader whose stream exists. It keeps the jobs from `offset` on
 * that it could not read again. */
void stream_reader_move(struct machine *m, struct group *g, uint64_t offset);
/* Makes a declared group a reader at the offset in its filter, if that names a
 * stream and the group has no position yet. */
void stream_reader_adopt(struct machine *m, struct group *g);
/* False while the reader must not take any message from its stream. */
bool stream_reader_is_open(const struct machine *m, const struct group *g);
/* Does the reader's offset or filter leave this message out? */
bool stream_reader_omits(const struct group *g,
                         const struct stream_message *message);
/* Adds a message to the reader's jobs. Assigns nothing. */
void stream_reader_add(struct machine *m, struct group *g,
                       const struct stream_message *message);

/* Under steady traffic, copies alone would never reach the end of a stream. So
 * its lane is pinned (lane_pin()) for a reader that is nearly there, and the
 * next copy goes on with that tail. Assigns nothing. */
bool stream_reader_needs_tail(const struct machine *m, const struct group *g);
void stream_reader_catch_up(struct machine *m, struct group *g);

/* Reports to the reader and to the operator that so many messages were deleted
 * before it had them. */
void stream_reader_skip(struct machine *m, struct group *g,
                        struct stream_gap gap);
/* Reports to the stream's readers that it could not store this message. */
void stream_missed(struct machine *m, const struct group *stream,
                   const struct message_parts *message);
/* Retention has shortened the stream: moves and reports overtaken readers. */
void stream_trimmed(struct machine *m, struct group *stream);
/* The same for all streams, after salvage has removed records. */
void streams_repaired(struct machine *m);
/* Connects the readers that name this new stream, at its start. */
void stream_link_readers(struct machine *m, struct group *stream);
/* After loading: connects all readers. Returns 0 or ERR_CORRUPT. */
int streams_link(struct machine *m);

#endif
