/* The JSON fields that schedule a message: delay_s, due_at, every_s, cron and
 * their companions. Pure. Each function returns NULL or an error message. */
#ifndef ADMIN_HTTP_MESSAGES_PUBLISH_TIMING_H
#define ADMIN_HTTP_MESSAGES_PUBLISH_TIMING_H

#include "admin/http/messages/publish.h"

/* A number of seconds, or a duration such as "1h30m". May return `error`. */
const char *api_duration_parse(const json_t *object, const char *field,
                               uint64_t *out_ms,
                               char error[API_MESSAGE_ERROR_SIZE]);
/* Makes a parsed message a delayed one, without a name. `object` has been
 * validated, and `now_ms` is UNIX time. */
const char *api_timing_parse(struct api_message *m, const json_t *object,
                             const struct api_limits *limits, uint64_t now_ms);
/* The same with the field `name`. It does nothing if the object has no timing
 * field, or if its topic has delayed the message already. */
const char *api_timing_parse_optional(struct api_message *m,
                                      const json_t *object,
                                      const struct api_limits *limits,
                                      uint64_t now_ms);
/* May return `error`. */
const char *api_name_check(struct bytes name,
                           char error[API_MESSAGE_ERROR_SIZE]);

/* For a named schedule: has the cluster refuse it if it could close a paid
 * order. `level` is the cluster's feature level. */
void api_timing_add_guards(struct api_message *m, uint32_t level,
                           bool names_owner);

#endif
