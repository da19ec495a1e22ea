#include "admin/http/core/refusal.h"

#include "admin/json/reply.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

void refusal_mark(json_t *answer)
{
    json_object_set_new(answer, "refused", json_true());
}

void refusal_mark_routed(json_t *answer)
{
    json_object_set_new(answer, "routed", json_true());
}

json_t *refusal_json(uint8_t reason, const char *message)
{
    assert(reason >= REASON_UNSPECIFIED);
    json_t *answer = json_error("SERVICE_UNAVAILABLE", message);
    json_object_set_new(answer, "reason_code", json_integer(reason));
    refusal_mark(answer);
    return answer;
}

void request_refuse(struct request *q, uint8_t reason, const char *fmt, ...)
{
    char message[512];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    json_t *answer = refusal_json(reason, message);
    if (q->deleted > 0) {
        json_object_set_new(answer, "deleted", json_uint(q->deleted));
    }
    request_reply(q, 503, answer);
}

void request_refuse_change(struct request *q)
{
    request_refuse(q, REASON_SERVER_BUSY, REFUSAL_BUSY_TEXT);
}

json_t *refusal_stale_json(void)
{
    return refusal_json(REASON_SERVER_UNAVAILABLE,
                        "this node cannot confirm that its data is current: it "
                        "has no quorum or no leader, or is catching up; retry, "
                        "or use another node");
}
