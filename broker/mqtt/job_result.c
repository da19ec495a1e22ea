#include "broker/mqtt/job_result.h"

#include "base/text.h"
#include "broker/mqtt/decimal.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/topic.h"

bool job_result_topic_valid(struct bytes topic)
{
    return topic.len > 0 && topic.p[0] != '$' && topic_name_check(topic) == 0;
}

struct bytes job_result_topic_of(struct bytes list)
{
    struct bytes topic = property_find_pair(list, JOB_RESULT_PROPERTY);
    return job_result_topic_valid(topic) ? topic : (struct bytes){0};
}

void job_failure_put(struct buf *list, struct buf *payload, struct bytes reason,
                     struct bytes error)
{
    property_put_pair(list, bytes_str(JOB_FAILURE_PROPERTY), reason);
    buf_add_str(payload, "{\"reason\":\"");
    text_escape_json(payload, reason, TEXT_JSON_NUMERIC);
    buf_add_str(payload, "\",\"error\":\"");
    text_escape_json(payload, error, TEXT_JSON_NUMERIC);
    buf_add_str(payload, "\"}");
}

struct bytes job_failure_of(struct bytes list)
{
    return property_find_pair(list, JOB_FAILURE_PROPERTY);
}

uint32_t retained_expiry_parse(struct bytes text)
{
    uint64_t seconds = decimal_parse(text);
    return seconds < UINT32_MAX ? (uint32_t)seconds : 0;
}
