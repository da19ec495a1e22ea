#include "admin/http/streams/draft.h"

#include "base/units.h"
#include "broker/mqtt/tenant_name.h"

#define RETENTION "data_retention_period"
#define MAX_BYTES "max_shard_message_bytes"
#define MAX_COUNT "max_shard_message_count"

static bool refuse(struct request *q, const char *field, const char *cause)
{
    request_error(q, 400, "BAD_REQUEST", "invalid %s: %s", field, cause);
    return false;
}

/* A JSON number counts milliseconds, as in EMQX. A string needs a unit, because
 * "3600" in place of "1h" would delete messages after seconds. */
static bool read_retention(struct request *q, uint64_t *out_ms)
{
    char error[UNITS_ERROR_SIZE];
    const json_t *value = json_object_get(q->body, RETENTION);
    *out_ms = (uint64_t)json_integer_value(value);
    if (json_is_string(value) &&
        units_parse_duration(json_get_bytes(q->body, RETENTION), 0, out_ms,
                             error) != 0) {
        return refuse(q, RETENTION, error);
    }
    if (value != NULL && *out_ms == 0) {
        stream_draft_refuse(q, (struct bytes){0}, STREAM_BAD_RETENTION, 0);
        return false;
    }
    return true;
}

static bool read_limits(struct request *q, uint64_t *out_bytes)
{
    char error[UNITS_ERROR_SIZE];
    const json_t *limits = json_object_get(q->body, "limits");
    const json_t *value = json_object_get(limits, MAX_BYTES);
    struct bytes text = json_get_bytes(limits, MAX_BYTES);
    *out_bytes = (uint64_t)json_integer_value(value);
    if (json_object_get(limits, MAX_COUNT) != NULL &&
        !units_is_infinite(json_get_bytes(limits, MAX_COUNT))) {
        return refuse(q, "limits." MAX_COUNT,
                      "only \"infinity\" is supported; limit the stream "
                      "with " MAX_BYTES);
    }
    if (units_is_infinite(text)) { /* EMQX's default */
        request_warn(q, "limits." MAX_BYTES " \"infinity\" is ignored, because "
                        "every stream has a limit; the response shows it");
        return true;
    }
    if (text.p != NULL && units_parse_size(text, out_bytes, error) != 0) {
        return refuse(q, "limits." MAX_BYTES, error);
    }
    if (value != NULL && *out_bytes == 0) {
        stream_draft_refuse(q, (struct bytes){0}, STREAM_BAD_BYTES, 0);
        return false;
    }
    return true;
}

bool stream_draft_read(struct request *q, struct stream_record *out)
{
    if (!request_wants_object(q)) {
        return false;
    }
    *out = (struct stream_record){.filter =
                                      json_get_bytes(q->body, "topic_filter")};
    if (out->filter.len > 0 &&
        memchr(out->filter.p, '\0', out->filter.len) != NULL) {
        stream_draft_refuse(q, (struct bytes){0}, STREAM_BAD_FILTER, 0);
        return false;
    }
    out->tenant = json_get_bytes(q->body, "tenant");
    if (!tenant_name_valid(out->tenant)) {
        return refuse(q, "tenant", TENANT_NAME_HINT);
    }
    if (json_is_true(json_object_get(q->body, "is_lastvalue"))) {
        return refuse(q, "is_lastvalue",
                      "last-value streams are not supported; use retained "
                      "messages for the latest value of each topic");
    }
    return read_retention(q, &out->retention_ms) &&
           read_limits(q, &out->max_bytes);
}

static void refuse_range(struct request *q, const char *field,
                         const char *(*format)(uint64_t value, char *out),
                         uint64_t min, uint64_t max)
{
    char low[UNITS_TEXT_SIZE];
    char high[UNITS_TEXT_SIZE];
    request_error(q, 400, "BAD_REQUEST", "%s must be from %s to %s", field,
                  format(min, low), format(max, high));
}

void stream_draft_refuse(struct request *q, struct bytes name,
                         enum stream_refusal refusal, uint64_t available_bytes)
{
    char size[UNITS_TEXT_SIZE];
    switch (refusal) {
    case STREAM_BAD_NAME:
        request_error(q, 400, "BAD_REQUEST",
                      "invalid stream name \"%s\": use 1 to %u letters, "
                      "digits, '_', '.' or '-'",
                      BYTES_TEXT(name), STREAM_NAME_MAX);
        return;
    case STREAM_RESERVED_NAME:
        request_error(q, 400, "BAD_REQUEST",
                      "stream \"%s\" cannot be created, changed or deleted: "
                      "names that start with \"" STREAM_RESERVED_PREFIX
                      "\" are for built-in streams",
                      BYTES_TEXT(name));
        return;
    case STREAM_BAD_FILTER:
        request_error(q, 400, "BAD_REQUEST",
                      "topic_filter must be a valid topic filter of at most %u "
                      "bytes, and not under $SYS, $share, $queue, $delayed, "
                      "$events or $stream",
                      STREAM_FILTER_MAX);
        return;
    case STREAM_BAD_RETENTION:
        refuse_range(q, RETENTION, units_format_duration,
                     STREAM_RETENTION_MIN_MS, STREAM_RETENTION_MAX_MS);
        return;
    case STREAM_BAD_BYTES:
        refuse_range(q, "limits." MAX_BYTES, units_format_size,
                     STREAM_BYTES_MIN, STREAM_BYTES_MAX);
        return;
    case STREAM_FILTER_IS_FIXED:
        request_error(q, 400, "BAD_REQUEST",
                      "the topic_filter of stream \"%s\" cannot change; create "
                      "another stream",
                      BYTES_TEXT(name));
        return;
    case STREAM_TOO_MANY:
        request_error(q, 400, "MAX_STREAM_COUNT_REACHED",
                      "a cluster can have at most %u streams; delete one first",
                      STREAMS_MAX);
        return;
    case STREAM_NO_DISK:
        request_error(q, 409, "CONFLICT",
                      "all streams together may use half of max_queue_disk, "
                      "which leaves %s for this one; set a lower "
                      "limits." MAX_BYTES " (max_bytes in avocetctl), or raise "
                      "max_queue_disk",
                      units_format_size(available_bytes, size));
        return;
    case STREAM_NEEDS_LEVEL: /* no node serves at such a level */
    case STREAM_ACCEPTED:
        break;
    }
    request_error(q, 409, "CONFLICT",
                  "the cluster was changed at the same time; retry");
}
