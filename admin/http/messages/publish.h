/* POST /publish: from JSON to a PUBLISH command. Pure. */
#ifndef ADMIN_HTTP_PUBLISH_H
#define ADMIN_HTTP_PUBLISH_H

#include "admin/http/core/limits.h"
#include "admin/http/messages/publish_step.h"
#include "base/bytes.h"
#include "base/units.h"
#include "broker/mqtt/schedule.h"
#include "broker/state/ground/command.h"

#include <jansson.h>

#define API_MESSAGE_ERROR_SIZE (UNITS_ERROR_SIZE + 128)

struct config;
struct http;

struct api_message {
    struct command command;
    struct buf cron;                /* compiled */
    struct buf payload, properties; /* what the command points to */
    char delayed_id[SCHEDULE_ID_MAX];
    struct api_step step;
    bool reuses_name; /* `once` is false, rather than left out */
    uint8_t reason; /* of what is wrong */
    char error[API_MESSAGE_ERROR_SIZE]; /* for an error that is not static */
};
struct api_limits api_limits_of(const struct config *cfg);
/* NULL, or what is wrong with the object, which must outlive the publication;
 * then out->reason says it in MQTT's words. */
const char *api_message_parse(struct api_message *out, const json_t *object,
                              const struct api_limits *limits);
/* The default of a named delayed message: at QoS 0, no session would store it.
 * api_message_parse() applies it if the topic has the name. */
void api_message_default_to_qos_1(struct api_message *m, const json_t *object);
void api_message_close(struct api_message *p);

/* What the publisher hears: {"id":…} or {"reason_code":…,"message":…}, and
 * HTTP's status (200, 202, 503). `status` is the command's: not 0 when nobody
 * knows whether it was applied. */
json_t *api_message_answer(int status, uint8_t reason, uint64_t id, int *http);
/* Of a message that was not submitted. */
json_t *api_message_refusal(uint8_t reason, const char *wrong);

#endif
