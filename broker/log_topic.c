#include "broker/log_topic.h"

#include "broker/mqtt/message.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct line {
    enum log_level level;
    char *text;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct line lines[LOG_TOPIC_LINES_MAX];
static size_t line_count;
static size_t dropped;

void log_topic_add(enum log_level level, const char *line)
{
    if (level == LOG_LEVEL_DEBUG) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    /* Not mem_strdup(): it logs when memory runs out. */
    char *text = line_count < LOG_TOPIC_LINES_MAX ? strdup(line) : NULL;
    if (text == NULL) {
        dropped++;
    } else {
        lines[line_count++] = (struct line){level, text};
    }
    (void)pthread_mutex_unlock(&lock);
}

static struct message *message_of(enum log_level level, const char *text)
{
    static const char *const topics[] = {
        [LOG_LEVEL_ERROR] = "$SYS/broker/log/E",
        [LOG_LEVEL_WARNING] = "$SYS/broker/log/W",
        [LOG_LEVEL_NOTICE] = "$SYS/broker/log/N",
        [LOG_LEVEL_INFO] = "$SYS/broker/log/I"};
    assert(level < LOG_LEVEL_DEBUG);
    return message_create(&(struct message_parts){
        .topic = bytes_str(topics[level]), .payload = bytes_str(text)});
}

size_t log_topic_take(struct message *out[LOG_TOPIC_LINES_MAX + 1])
{
    struct line taken[LOG_TOPIC_LINES_MAX];
    (void)pthread_mutex_lock(&lock);
    size_t count = line_count;
    size_t missing = dropped;
    memcpy(taken, lines, count * sizeof *taken);
    line_count = dropped = 0;
    (void)pthread_mutex_unlock(&lock);
    for (size_t i = 0; i < count; i++) {
        out[i] = message_of(taken[i].level, taken[i].text);
        free(taken[i].text);
    }
    if (missing > 0) {
        char text[64];
        (void)snprintf(text, sizeof text, "%zu log lines were not published",
                       missing);
        out[count++] = message_of(LOG_LEVEL_WARNING, text);
    }
    return count;
}
