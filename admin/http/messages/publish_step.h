/* dedup_id, delayed_cancel and job_set of a message; see broker/mqtt/step.h.
 * The parsers return NULL, or an error message. Pure. */
#ifndef ADMIN_HTTP_MESSAGES_PUBLISH_STEP_H
#define ADMIN_HTTP_MESSAGES_PUBLISH_STEP_H

#include "broker/mqtt/schedule.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/timeout_state.h"

#include <jansson.h>

/* Zero-initialised is empty. It must not move after api_step_parse(). */
struct api_step {
    struct step request;
    uint8_t key[STEP_KEY_MAX];
    uint8_t cancel[SCHEDULE_ID_MAX];
    uint8_t set[SCHEDULE_ID_MAX];
};

/* Removes $dedup/KEY/ from the topic. */
const char *api_step_parse_topic(struct api_step *step, struct bytes *topic);
/* Adds the fields of `message` and its user properties, which are in
 * `properties`. Replaces those with the properties for subscribers. */
const char *api_step_parse(struct api_step *step, const json_t *message,
                           struct buf *properties);
const char *api_step_check(const struct api_step *step, struct bytes topic,
                           uint8_t qos);
/* Can a cluster at this feature level apply it? */
const char *api_step_check_level(const struct api_step *step, uint32_t level);

/* The response and its status for a refusal, or with STEP_OK for a duplicate.
 */
json_t *api_step_answer(enum step_refusal refusal, int *http);
/* Adds timeout_state or timeout_pending to a response, unless TIMEOUT_NONE.
 * One that has `duplicate` gets schedule_state instead of timeout_state. */
void api_step_put_state(json_t *answer, enum timeout_state state);
/* Corrects `answer`, which is failed_to_dispatch, if `body` has a message with
 * delayed_cancel. To such a caller, that answer's reason code would mean that
 * the time-out is over. `body` is a message, an array of them, or NULL. */
void api_step_mark_undecided(json_t *answer, const json_t *body);

#endif
