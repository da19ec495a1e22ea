#include "admin/http/messages/publish_step.h"

#include "admin/json/reply.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/reason.h"

/* The fields have other names than the user properties. */
static const char *error_of(enum step_refusal refusal)
{
    if (refusal == STEP_BAD_KEY) {
        return "dedup_id must be a string of 1 to 128 bytes";
    }
    if (refusal == STEP_BAD_NAME) {
        return "delayed_cancel must be a string of 1 to 64 bytes, without "
               "/ ; + and #";
    }
    if (refusal == STEP_NEEDS_KEY) {
        return "delayed_cancel requires dedup_id";
    }
    if (refusal == STEP_BAD_SET) {
        return "open a job set with job_set_size (0 to 1000000) on a named "
               "time-out that does not repeat; add a job without a delay, with "
               "job_set (its name) and job_set_index; use neither with "
               "delayed_cancel";
    }
    if (refusal == STEP_NEEDS_QOS) {
        return "dedup_id requires qos 1 or 2";
    }
    return refusal == STEP_OK ? NULL : step_refusal_text(refusal);
}

const char *api_step_parse_topic(struct api_step *step, struct bytes *topic)
{
    return error_of(step_parse_topic(&step->request, topic));
}

static enum step_refusal parse_number(struct step *step, const json_t *number,
                                      enum job_set_action action)
{
    if (number == NULL) {
        return STEP_OK;
    }
    return json_is_integer(number)
               ? step_set_job_set_number(step, action,
                                         (uint64_t)json_integer_value(number))
               : STEP_BAD_SET;
}

static enum step_refusal parse_set(struct step *step, const json_t *message)
{
    enum step_refusal refusal = parse_number(
        step, json_object_get(message, "job_set_size"), JOB_SET_OPEN);
    if (refusal == STEP_OK) {
        refusal = parse_number(step, json_object_get(message, "job_set_index"),
                               JOB_SET_ADD);
    }
    if (refusal == STEP_OK && json_object_get(message, "job_set") != NULL) {
        refusal = step_set_job_set(step, json_get_bytes(message, "job_set"));
    }
    return refusal;
}

static enum step_refusal parse_fields(struct step *step, const json_t *message)
{
    enum step_refusal refusal = parse_set(step, message);
    if (refusal == STEP_OK && json_object_get(message, "dedup_id") != NULL) {
        refusal = step_set_key(step, json_get_bytes(message, "dedup_id"));
    }
    if (refusal == STEP_OK &&
        json_object_get(message, "delayed_cancel") != NULL) {
        refusal =
            step_set_cancel(step, json_get_bytes(message, "delayed_cancel"));
    }
    return refusal;
}

static struct bytes copy_to(uint8_t *storage, struct bytes text)
{
    (void)bytes_put(storage, text);
    return bytes_of(storage, text.len);
}

const char *api_step_parse(struct api_step *step, const json_t *message,
                           struct buf *properties)
{
    struct step *request = &step->request;
    enum step_refusal refusal = parse_fields(request, message);
    if (refusal == STEP_OK) {
        refusal = step_parse_properties(request, buf_bytes(properties));
    }
    if (refusal == STEP_BAD_JOB || request->job != 0) {
        return "job-ack requires the MQTT connection that received the job";
    }
    if (refusal != STEP_OK || step_is_empty(request)) {
        return error_of(refusal);
    }
    if (request->set.action == JOB_SET_READ) {
        return error_of(STEP_BAD_SET); /* the API has GET for that */
    }
    request->set.name = copy_to(step->set, request->set.name);
    request->key = copy_to(step->key, request->key);
    request->cancel = copy_to(step->cancel, request->cancel);
    struct buf forwarded = {0};
    step_put_forwarded(&forwarded, request, buf_bytes(properties),
                       (struct bytes){0});
    request->result = job_result_topic_of(buf_bytes(&forwarded));
    buf_close(properties);
    *properties = forwarded;
    return NULL;
}

const char *api_step_check(const struct api_step *step, struct bytes topic,
                           uint8_t qos)
{
    return error_of(step_check(&step->request, topic, qos));
}

const char *api_step_check_level(const struct api_step *step, uint32_t level)
{
    return step->request.set.action != JOB_SET_NONE && level < JOB_SETS_LEVEL
               ? error_of(STEP_SET_LEVEL)
               : NULL;
}

/* NULL unless a request for a time-out conflicts with its name's past. */
static const char *conflict_of(enum step_refusal refusal)
{
    if (refusal == STEP_NAME_SETTLED) {
        return "settled";
    }
    if (refusal == STEP_NAME_OF_RIVAL) {
        return "owner";
    }
    return refusal == STEP_NAME_FORGOTTEN ? "forgotten" : NULL;
}

json_t *api_step_answer(enum step_refusal refusal, int *http)
{
    if (refusal == STEP_OK) {
        *http = 200;
        return json_pack("{s:b}", "duplicate", true);
    }
    const char *code = "SERVICE_UNAVAILABLE";
    *http = 503;
    if (refusal == STEP_NOT_PENDING || refusal == STEP_READDRESSED ||
        refusal == STEP_NO_GROUP || conflict_of(refusal) != NULL ||
        (refusal >= STEP_SET_NOT_OPEN && refusal <= STEP_SET_NAME_IN_USE)) {
        code = "CONFLICT";
        *http = 409;
    } else if (refusal == STEP_SCHEDULE_OVER || refusal == STEP_EMPTY_TIMEOUT ||
               refusal == STEP_BAD_SET) {
        code = "BAD_REQUEST";
        *http = 400;
    }
    json_t *answer =
        json_error(code, refusal == STEP_BAD_SET ? error_of(refusal)
                                                 : step_refusal_text(refusal));
    json_object_set_new(answer, "reason_code",
                        json_integer(step_refusal_code(refusal)));
    if (conflict_of(refusal) != NULL) {
        json_object_set_new(answer, "conflict",
                            json_string(conflict_of(refusal)));
    }
    return answer;
}

void api_step_put_state(json_t *answer, enum timeout_state state)
{
    if (state == TIMEOUT_PENDING) {
        json_object_set_new(answer, "timeout_pending", json_true());
    } else if (state != TIMEOUT_NONE) {
        bool duplicate = json_is_true(json_object_get(answer, "duplicate"));
        json_object_set_new(answer,
                            duplicate ? "schedule_state" : "timeout_state",
                            json_string(timeout_state_name(state)));
    }
}

static bool cancels(const json_t *message)
{
    const json_t *pairs = json_object_get(
        json_object_get(message, "properties"), "user_properties");
    return json_object_get(message, "delayed_cancel") != NULL ||
           json_object_get(pairs, STEP_CANCEL_PROPERTY) != NULL;
}

void api_step_mark_undecided(json_t *answer, const json_t *body)
{
    bool found = cancels(body);
    for (size_t i = 0; !found && i < json_array_size(body); i++) {
        found = cancels(json_array_get(body, i));
    }
    if (found) {
        json_object_set_new(answer, "reason_code",
                            json_integer(REASON_QUOTA_EXCEEDED));
        json_object_set_new(answer, "message",
                            json_string("the outcome is unknown; repeat the "
                                        "request with the same dedup_id"));
    }
}
