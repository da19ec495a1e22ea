/* POST /publish: from JSON to a PUBLISH command. Pure. */
#ifndef ADMIN_HTTP_PUBLISH_H
#define ADMIN_HTTP_PUBLISH_H

#include "admin/http/core/limits.h"
#include "base/bytes.h"
#include "broker/mqtt/schedule.h"
#include "broker/state/ground/command.h"

#include <jansson.h>

struct config;

struct api_message {
    struct command command;
    struct buf cron;                /* compiled */
    struct buf payload, properties; /* what the command points to */
    char delayed_id[SCHEDULE_ID_MAX];
    uint8_t reason; /* of what is wrong */
};
struct api_limits api_limits_of(const struct config *cfg);
/* NULL, or what is wrong with the object, which must outlive the publication;
 * then out->reason says it in MQTT's words. */
const char *api_message_parse(struct api_message *out, const json_t *object,
                              const struct api_limits *limits);
void api_message_close(struct api_message *p);

/* What the publisher hears: {"id":…} or {"reason_code":…,"message":…}, and
 * HTTP's status (200, 202, 503). `status` is the command's: not 0 when nobody
 * knows whether it was applied. */
json_t *api_message_answer(int status, uint8_t reason, uint64_t id, int *http);
/* Of a message that was not submitted. */
json_t *api_message_refusal(uint8_t reason, const char *wrong);

#endif
