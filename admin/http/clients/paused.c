#include "admin/http/clients/paused.h"

#include "broker/net/pause.h"

#include <string.h>

static const struct {
    const char *reason, *message;
} messages[] = {
    {"startup", "The node is still starting."},
    {"authorization",
     "A plugin has not yet authenticated or authorized its request."},
    {"session", "The cluster has not yet opened its session."},
    {"no_quorum", "The node has no quorum."},
    {"message_rate", "It sends more messages than client_message_rate allows."},
    {"unacknowledged", "Too many of its messages are not acknowledged yet."},
    {"subscriptions",
     "Too many SUBSCRIBE and UNSUBSCRIBE requests are in progress."},
    {"order", "Too many of its messages wait for its earlier messages or "
              "subscriptions."},
    {"closing",
     "It is disconnecting, and its last messages are still being handled."},
    {"replication", "A node is behind with storing messages."},
    {"log", "Too many messages are waiting to be stored."},
    {"fanout",
     "Its messages are still being copied to many sessions or queues."},
    {"link", "A link to another node is full."},
    {"group_link", "The link to the node of a group's consumer is full."},
    {"other_worker", "Another worker thread is behind with its messages."},
    {"slow_subscriber",
     "It publishes faster than one of its subscribers reads."},
    {"byte_rate", "It sends more bytes than client_byte_rate allows."},
    {"memory", "The node has too little free memory for its next packet."},
    {"unread_output", "It does not read what the node sends to it."},
};

static const char *message_of(const char *reason)
{
    for (size_t i = 0; i < sizeof messages / sizeof *messages; i++) {
        if (strcmp(messages[i].reason, reason) == 0) {
            return messages[i].message;
        }
    }
    return reason;
}

json_t *paused_json(const struct session *s)
{
    const char *reasons[PAUSES_MAX];
    size_t count = pause_reasons(s, reasons);
    json_t *list = json_array();
    for (size_t i = 0; i < count; i++) {
        json_array_append_new(list,
                              json_pack("{s:s,s:s}", "reason", reasons[i],
                                        "message", message_of(reasons[i])));
    }
    return list;
}
