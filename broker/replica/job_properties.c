#include "broker/replica/job_properties.h"

#include "broker/mqtt/decimal.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/property.h"

#define JOB_ID      "job-id"
#define JOB_DUE     "job-due"
#define JOB_TIMEOUT "job-timeout-ms"
#define JOB_LIMIT   "job-max-deliveries"

static bool is_job_property(const struct property *p)
{
    return p->id == PROPERTY_USER &&
           (bytes_equal_str(p->value, JOB_ID) ||
            bytes_equal_str(p->value, JOB_ATTEMPT_PROPERTY) ||
            bytes_equal_str(p->value, JOB_TIMEOUT) ||
            bytes_equal_str(p->value, JOB_DUE));
}

static void put_number(struct buf *out, const char *name, uint64_t value)
{
    struct decimal decimal;
    property_put_pair(out, bytes_str(name), decimal_format(&decimal, value));
}

struct message *job_properties_add(const struct message *message, uint64_t id,
                                   unsigned attempt, uint64_t due_ms,
                                   uint32_t timeout_s,
                                   const uint32_t *max_deliveries)
{
    struct message_parts parts = message_parts_of(message);
    struct reader reader = reader_of(parts.properties);
    struct buf properties = {0};
    struct property p;
    while (reader_left(&reader) > 0 && property_next(&reader, &p)) {
        if (!is_job_property(&p)) {
            buf_add(&properties, p.raw.p, p.raw.len);
        }
    }
    put_number(&properties, JOB_ID, id);
    put_number(&properties, JOB_ATTEMPT_PROPERTY, attempt);
    if (due_ms != 0) {
        put_number(&properties, JOB_DUE, due_ms);
    }
    if (timeout_s != 0) {
        put_number(&properties, JOB_TIMEOUT, timeout_s * UINT64_C(1000));
    }
    if (max_deliveries != NULL) {
        put_number(&properties, JOB_LIMIT, *max_deliveries);
    }
    parts.properties = buf_bytes(&properties);
    struct message *copy = message_create(&parts);
    buf_close(&properties);
    return copy;
}
