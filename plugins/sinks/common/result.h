/* Error texts and outcomes of a batch. Pure. */
#ifndef PLUGINS_SINKS_COMMON_RESULT_H
#define PLUGINS_SINKS_COMMON_RESULT_H

#include "plugins/sinks/sink.h"

#define SINK_INTERRUPTED "the sink is stopping"
/* A batch ends after so many SINK_FAILED in a row, because the cause is then
 * probably the destination. */
#define SINK_FAILURES_MAX 16U

/* Formats one line into `error` (SINK_ERROR_SIZE bytes). Runs of white space
 * become one space, and other unsafe bytes become '?'. Returns -1. */
int sink_error(char *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Gives every message SINK_RETRY, and clears the other fields. */
void sink_result_init(struct sink_result *result,
                      const struct sink_batch *batch);

/* These three keep the first cause that they are given. */
void sink_result_reject(struct sink_result *result, size_t index,
                        const char *cause);
void sink_result_fail(struct sink_result *result, size_t index,
                      const char *cause);
void sink_result_explain_retry(struct sink_result *result, const char *cause);

/* What an ordered sink keeps in order: a message's topic, or the client id of a
 * presence event. `client_id` is the publisher's. */
struct bytes sink_message_order_key(const struct sink_message *message,
                                    struct bytes client_id);
struct bytes sink_batch_order_key(const struct sink_batch *batch, size_t index);
/* Sets next[i] to the index of the next message with the order key of message
 * i, or to 0 for the last one. */
void sink_batch_link_topics(const struct sink_batch *batch, size_t *next);

#endif
