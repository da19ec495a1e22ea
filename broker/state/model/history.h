/* Records what happens to named delayed messages (timers), to the jobs that
 * they become, and to the jobs of groups with the policy `history`. A record
 * follows from the command that is being applied, so it needs no commit and is
 * the same on every node. It waits here until the end of that command, and is
 * then appended to the built-in stream. All this needs machine level 3.
 *
 * From STEP_HISTORY_LEVEL on, the jobs of a step that settles a timer are
 * recorded too. Programs take a job with a timer's name to mean that the timer
 * has fired, so these records go to a hidden stream, STREAM_HISTORY_STEPS.
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_HISTORY_H
#define BROKER_STATE_MODEL_HISTORY_H

#include "broker/state/ground/delayed.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/history/history_index.h"
#include "broker/state/history/history_record.h"

/* The value "false" stops the recording of timers and their jobs. */
#define HISTORY_SETTING "delayed_history"
/* The user property that names the group which published a dead letter. */
#define LETTER_GROUP "dead-letter-group"

struct history_recorder;
struct machine;

struct history_recorder *history_recorder_create(void);
void history_recorder_destroy(struct history_recorder *history);

/* Starts recording. */
void history_begin_command(struct machine *m);
/* Appends the command's records to the stream, whose readers are served then:
 * finish the groups' deferred work, and call this again. If there is no record,
 * it stops recording and returns false. */
bool history_flush(struct machine *m);

/* The caller fills in the outcome and what else it knows; these functions add
 * the rest. They do nothing if the subject is not recorded. */
void history_note_timer(struct machine *m, const struct delayed_view *timer,
                        struct history_record record);
/* For a timer that may have ended, so the caller also fills in the name and the
 * owner. The record counts for the tenant of `login`. */
void history_note_name(struct machine *m, const struct message_parts *message,
                       struct delayed_owner login,
                       struct history_record *record);
/* `session` is the consumer's, or 0. */
void history_note_job(struct machine *m, const struct group_entry *e,
                      uint64_t session, struct history_record record);
void history_note_entry_drop(struct machine *m, const struct group_entry *e,
                             enum group_drop why);
/* A job ends that is not in the group's head. */
void history_note_drop(struct machine *m, const struct group *g,
                       const struct body *body, enum group_drop why);
/* A delayed message or a step that no subscriber got has become a dead letter
 * there. */
void history_note_unmatched(struct machine *m, uint64_t id,
                            const struct message *msg, const char *queue);
/* So many jobs on disk end without being read. */
void history_note_summary(struct machine *m, const struct group *g,
                          uint64_t count, enum group_drop why);

/* The second function discards what this command has noted since the first. */
size_t history_mark(const struct machine *m);
void history_rewind(struct machine *m, size_t mark);

/* The tag (broker/mqtt/timer_tag.h) for the message that a timer becomes, in
 * `out`. Empty if the timer has no name, or below level 3. */
struct bytes history_tag(const struct machine *m, uint8_t *out,
                         const struct delayed_view *timer);

/* The tag (broker/mqtt/step_tag.h) for the message of the step that settles
 * this timer. It lasts until the next call. Empty if steps are not recorded. */
struct bytes history_step_tag(struct machine *m,
                              const struct delayed_view *timer);

/* It is a part of the machine's row. */
struct history_budget *history_budget_of(const struct machine *m);
/* The label of a tenant that is displacing the others' records, or NULL. Not
 * replicated. */
const char *history_flooder(const struct machine *m, uint64_t now_ms);

/* ---- searching */

/* NULL while the history is empty. */
const struct lane *history_lane(const struct machine *m);
/* Likewise for the reserve (quota/history_budget.h). */
const struct lane *history_reserve_lane(const struct machine *m);
/* Likewise for the records of steps. */
const struct lane *history_steps_lane(const struct machine *m);
/* The number of records that the history has deleted. */
uint64_t history_deleted(const struct machine *m);
/* The index of one of those three lanes. */
struct history_index *history_index_of(struct machine *m,
                                       const struct lane *lane);
/* Decodes a record of that lane into views. Its `ts` is a UNIX time in
 * microseconds. False if it is malformed. */
bool history_read(const struct lane_record *stored, uint64_t *ts,
                  struct history_record *out);

#endif
