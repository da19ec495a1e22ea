#include "admin/http/messages/publish_timing.h"

#include "admin/json/reply.h"
#include "base/log.h"
#include "base/utf8.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/topic.h"
#include "broker/session/delayed.h"

#include <stdio.h>

static bool has(const json_t *object, const char *field)
{
    return json_object_get(object, field) != NULL;
}

const char *api_duration_parse(const json_t *object, const char *field,
                               uint64_t *out_ms,
                               char error[API_MESSAGE_ERROR_SIZE])
{
    char cause[UNITS_ERROR_SIZE];
    char number[24];
    const json_t *value = json_object_get(object, field);
    (void)snprintf(number, sizeof number, "%lld",
                   (long long)json_integer_value(value));
    struct bytes text = json_is_integer(value) ? bytes_str(number)
                                               : json_get_bytes(object, field);
    if (units_parse_duration(text, UNITS_SECOND_MS, out_ms, cause) != 0) {
        (void)snprintf(error, API_MESSAGE_ERROR_SIZE,
                       "invalid duration in %.32s: %s", field, cause);
        return error;
    }
    if (*out_ms > TOPIC_DELAY_MAX_MS) {
        (void)snprintf(error, API_MESSAGE_ERROR_SIZE,
                       "%.32s is %.64s; the limit is %llu seconds", field,
                       LOG_TEXT(text.p, text.len),
                       (unsigned long long)(TOPIC_DELAY_MAX_MS / 1000));
        return error;
    }
    return NULL;
}

static const char *parse_due_time(struct api_message *m, const json_t *o,
                                  uint64_t now_ms)
{
    struct command_publish *p = &m->command.publish;
    if (has(o, "cron") && !has(o, "delay_s") && !has(o, "due_at")) {
        return NULL; /* the schedule starts now */
    }
    if (has(o, "delay_s") == has(o, "due_at")) {
        return "give either delay_s (seconds from now) or due_at";
    }
    if (has(o, "delay_s")) {
        return api_duration_parse(o, "delay_s", &p->delay, m->error);
    }
    p->delay_absolute = true;
    (void)json_get_time(o, "due_at", &p->delay);
    if (schedule_is_too_old(p->delay, has(o, "every_s") || has(o, "cron"),
                            now_ms)) {
        return "due_at is more than a year in the past; to publish at once, "
               "set delay_s to 0";
    }
    return p->delay > now_ms + TOPIC_DELAY_MAX_MS
               ? "due_at is more than ten years in the future"
               : NULL;
}

static const char *parse_cron(struct api_message *m, const json_t *o,
                              uint64_t now_ms)
{
    if (has(o, "every_s")) {
        return "give either every_s or cron";
    }
    const char *error =
        delayed_compile_cron(&m->cron, json_get_bytes(o, "cron"),
                             json_get_bytes(o, "timezone"), now_ms);
    m->command.publish.cron = buf_bytes(&m->cron);
    return error;
}

static const char *parse_repetition(struct api_message *m, const json_t *o,
                                    uint64_t now_ms)
{
    struct command_publish *p = &m->command.publish;
    p->times = (uint32_t)json_integer_value(json_object_get(o, "times"));
    (void)json_get_time(o, "until", &p->until_ms);
    if (has(o, "cron")) {
        return parse_cron(m, o, now_ms);
    }
    if (has(o, "timezone")) {
        return "timezone requires cron";
    }
    if (!has(o, "every_s")) {
        return has(o, "times") || has(o, "until")
                   ? "times and until require every_s or cron"
                   : NULL;
    }
    uint64_t every_ms = 0;
    const char *error = api_duration_parse(o, "every_s", &every_ms, m->error);
    if (error == NULL && (every_ms == 0 || every_ms % 1000 != 0)) {
        return "every_s must be a positive whole number of seconds";
    }
    p->every_s = (uint32_t)(every_ms / 1000);
    return error;
}

const char *api_timing_parse(struct api_message *m, const json_t *object,
                             const struct api_limits *limits, uint64_t now_ms)
{
    struct command_publish *p = &m->command.publish;
    api_message_default_to_qos_1(m, object);
    p->delayed = true;
    p->expiry_from_publish = limits->delayed_expiry_from_publish;
    p->naming.once = json_is_true(json_object_get(object, "once"));
    m->reuses_name = json_is_false(json_object_get(object, "once"));
    const char *error = parse_due_time(m, object, now_ms);
    return error != NULL ? error : parse_repetition(m, object, now_ms);
}

void api_timing_add_guards(struct api_message *m, uint32_t level,
                           bool names_owner)
{
    struct command_naming *naming = &m->command.publish.naming;
    if (level >= TIMEOUT_GUARDS_LEVEL) {
        naming->refuses_settled = !naming->once && !m->reuses_name;
        naming->refuses_rival = !names_owner;
    }
}

const char *api_name_check(struct bytes name,
                           char error[API_MESSAGE_ERROR_SIZE])
{
    if (schedule_id_valid(name) && utf8_valid(name)) {
        return NULL;
    }
    name = utf8_truncate(name, SCHEDULE_ID_MAX + 1);
    (void)snprintf(error, API_MESSAGE_ERROR_SIZE,
                   "invalid name \"%.128s\": use 1 to %u bytes of UTF-8 "
                   "without / ; + and #",
                   LOG_TEXT(name.p, name.len), SCHEDULE_ID_MAX);
    return error;
}

const char *api_timing_parse_optional(struct api_message *m,
                                      const json_t *object,
                                      const struct api_limits *limits,
                                      uint64_t now_ms)
{
    struct command_publish *p = &m->command.publish;
    if (p->delayed || !(has(object, "delay_s") || has(object, "due_at") ||
                        has(object, "every_s") || has(object, "cron"))) {
        return NULL;
    }
    const char *error = api_timing_parse(m, object, limits, now_ms);
    if (error != NULL) {
        return error;
    }
    if (!has(object, "name")) {
        return p->naming.once ? "once requires name" : NULL;
    }
    if (p->message.payload.len == 0) {
        return "payload must not be empty; to cancel, use DELETE "
               "/mqtt/delayed/names/NAME";
    }
    p->delayed_id = json_get_bytes(object, "name");
    return api_name_check(p->delayed_id, m->error);
}
