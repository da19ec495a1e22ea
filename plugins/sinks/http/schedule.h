/* Decides which messages of a batch go into which request, and when.
 *
 * Without batch_format, a request has one message. With it, a request has
 * messages with the same URL and headers. A request that fails is split in two,
 * until the message at fault fails alone. In an ordered batch, a message is
 * sent with its predecessor, or after that is delivered or rejected.
 *
 * Pure. Owner: the sink's thread. */
#ifndef PLUGINS_SINKS_HTTP_SCHEDULE_H
#define PLUGINS_SINKS_HTTP_SCHEDULE_H

#include "plugins/sinks/http/request.h"

struct http_schedule;

/* The settings must outlive it. */
struct http_schedule *
http_schedule_create(const struct http_settings *settings);

/* Begins a batch. `result` must be initialized. */
void http_schedule_begin(struct http_schedule *schedule,
                         const struct sink_batch *batch,
                         struct sink_result *result, bool is_test);

/* Can a message be sent before another request ends? */
bool http_schedule_has_next(struct http_schedule *schedule);
/* Fills an empty request, with one message if `alone`, and rejects the messages
 * that none can carry. Returns false if no message is left that can be sent. */
bool http_schedule_next(struct http_schedule *schedule,
                        struct http_request *request, bool alone,
                        uint64_t now_s);
/* Have all messages of the request the same sink_message_order_key()? */
bool http_schedule_has_one_topic(const struct http_schedule *schedule,
                                 const struct http_request *request);

/* Call at most one of the next three when a request ends. Without a call, its
 * messages and their successors keep SINK_RETRY. */
void http_schedule_deliver(struct http_schedule *schedule,
                           const struct http_request *request);
/* Rejects all messages of the request. */
void http_schedule_reject(struct http_schedule *schedule,
                          const struct http_request *request,
                          const char *cause);
/* The request has several messages, which are sent again in two halves. */
void http_schedule_split(struct http_schedule *schedule,
                         const struct http_request *request);

void http_schedule_destroy(struct http_schedule *schedule); /* accepts NULL */

#endif
