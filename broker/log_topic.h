/* log_dest topic: a bounded queue of log lines on their way to Mosquitto's
 * topics $SYS/broker/log/E, W, N and I. Debug lines are not published.
 * Owner: any thread. */
#ifndef BROKER_LOG_TOPIC_H
#define BROKER_LOG_TOPIC_H

#include "base/log.h"

/* Lines that wait; further ones are dropped, and reported by their number. */
#define LOG_TOPIC_LINES_MAX 1024u

struct message;

/* The `tap` of struct log_options. */
void log_topic_add(enum log_level level, const char *line);

/* Moves the waiting lines to `out` as messages, oldest first, and returns their
 * number. The caller releases them. */
size_t log_topic_take(struct message *out[LOG_TOPIC_LINES_MAX + 1]);

#endif
