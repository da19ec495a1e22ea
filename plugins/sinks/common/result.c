#include "plugins/sinks/common/result.h"

#include "plugins/kit/error_line.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>

_Static_assert(SINK_ERROR_SIZE == ERROR_LINE_SIZE, "the buffers are the same");

int sink_error(char *error, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)error_line_va(error, format, arguments);
    va_end(arguments);
    return -1;
}

void sink_result_init(struct sink_result *result,
                      const struct sink_batch *batch)
{
    assert(batch->count >= 1 && batch->count <= SINK_BATCH_MAX);
    for (size_t i = 0; i < batch->count; i++) {
        result->outcomes[i] = SINK_RETRY;
    }
    result->retry_after_ms = 0;
    result->retry_error[0] = '\0';
    result->reject_error[0] = '\0';
}

void sink_result_reject(struct sink_result *result, size_t index,
                        const char *cause)
{
    result->outcomes[index] = SINK_REJECTED;
    if (result->reject_errors != NULL) {
        (void)sink_error(result->reject_errors[index], "%s", cause);
    }
    if (result->reject_error[0] == '\0') {
        (void)sink_error(result->reject_error, "%s", cause);
    }
}

void sink_result_fail(struct sink_result *result, size_t index,
                      const char *cause)
{
    result->outcomes[index] = SINK_FAILED;
    if (result->reject_errors != NULL) {
        (void)sink_error(result->reject_errors[index], "%s", cause);
    }
    sink_result_explain_retry(result, cause);
}

void sink_result_explain_retry(struct sink_result *result, const char *cause)
{
    if (result->retry_error[0] == '\0') {
        (void)sink_error(result->retry_error, "%s", cause);
    }
}

struct position {
    struct bytes key;
    size_t index;
};

static int compare_positions(const void *left, const void *right)
{
    const struct position *a = left;
    const struct position *b = right;
    if (a->key.len != b->key.len) {
        return a->key.len < b->key.len ? -1 : 1;
    }
    int order = memcmp(a->key.p, b->key.p, a->key.len);
    return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

struct bytes sink_message_order_key(const struct sink_message *message,
                                    struct bytes client_id)
{
    static const char events[] = "$events/";
    bool is_event = message->topic.len >= sizeof events - 1 &&
                    memcmp(message->topic.p, events, sizeof events - 1) == 0;
    return is_event && client_id.len > 0 ? client_id : message->topic;
}

struct bytes sink_batch_order_key(const struct sink_batch *batch, size_t index)
{
    struct bytes client_id = batch->publishers != NULL
                                 ? batch->publishers[index].client_id
                                 : (struct bytes){0};
    return sink_message_order_key(&batch->messages[index], client_id);
}

void sink_batch_link_topics(const struct sink_batch *batch, size_t *next)
{
    struct position sorted[SINK_BATCH_MAX];
    assert(batch->count <= SINK_BATCH_MAX);
    for (size_t i = 0; i < batch->count; i++) {
        assert(batch->messages[i].topic.len > 0);
        sorted[i] = (struct position){sink_batch_order_key(batch, i), i};
        next[i] = 0;
    }
    qsort(sorted, batch->count, sizeof sorted[0], compare_positions);
    for (size_t i = 1; i < batch->count; i++) {
        if (bytes_equal(sorted[i - 1].key, sorted[i].key)) {
            next[sorted[i - 1].index] = sorted[i].index;
        }
    }
}
