/* The interface between the broker and a sink's destination. Each type of
 * destination is a shared object, lib/avocet/sink_TYPE.so, that exports one
 * `struct sink_destination`. The interface is private and is not installed.
 *
 * The broker owns the queue, retries, back-off and dead letters. A destination
 * only writes a batch and reports what happened to each message. It writes no
 * log lines. A loaded shared object is never unloaded.
 *
 * Every `error` is a buffer of SINK_ERROR_SIZE bytes. It receives one line of
 * printable UTF-8 that contains no secret. */
#ifndef PLUGINS_SINKS_SINK_H
#define PLUGINS_SINKS_SINK_H

#include "base/bytes.h"

#include <jansson.h>

#define SINK_INTERFACE_VERSION  3u
#define SINK_DESTINATION_SYMBOL "avocet_sink_destination"

#define SINK_BATCH_MAX          4000u /* messages */
#define SINK_ID_MAX             64u   /* bytes, without the terminator */
#define SINK_ERROR_SIZE         320u
#define SINK_RETRY_AFTER_MAX_MS 3600000u
#define SINK_CONCURRENCY_MAX    64u      /* batches */
#define SINK_THROTTLE_UNTIMED   1u       /* the broker chooses the pause */
#define SINK_REDACTED           "******" /* replaces a secret */

struct sink_property {
    struct bytes name, value; /* UTF-8 without NUL */
};

/* The views are valid during deliver(). An empty view is an absent property. */
struct sink_message {
    /* The same for every retry, on every node. It consists of letters, digits
     * and '-'. */
    const char *id;
    struct bytes topic; /* UTF-8 without NUL */
    struct bytes payload;
    uint8_t qos;
    bool retain;
    uint64_t published_ms;       /* UNIX time */
    struct bytes content_type;   /* UTF-8 without NUL */
    struct bytes response_topic; /* UTF-8 without NUL */
    struct bytes correlation_data;
    const struct sink_property *user_properties;
    size_t user_property_count;
};

/* An empty view is unknown. Both are UTF-8 without NUL. */
struct sink_publisher {
    struct bytes client_id, username;
};

/* What has happened to a message before this attempt. */
struct sink_attempt {
    const char *original_id; /* differs from `id` for a replayed dead letter */
    uint32_t number;         /* the first is 1 */
};

struct sink_batch {
    const struct sink_message *messages;
    size_t count; /* 1 to SINK_BATCH_MAX */
    /* Messages with the same topic must first arrive in the batch's order. If
     * one of them gets SINK_RETRY or SINK_FAILED, all later ones with that
     * topic get SINK_RETRY. For presence events, the client id takes the place
     * of the topic. */
    bool ordered;
    const struct sink_publisher *publishers; /* one for each message, or NULL */
    const struct sink_attempt *attempts;     /* likewise */
    uint64_t cluster; /* its random identity; 0: unknown */
};

enum sink_outcome {
    /* The message was not attempted, the destination is unavailable or
     * misconfigured, or the outcome is unknown. */
    SINK_RETRY,
    SINK_DELIVERED, /* the destination has confirmed the message */
    SINK_REJECTED,  /* the destination will never accept this message */
    /* The attempt has failed, and this message may be the cause. The broker
     * retries it apart from the others. A destination that cannot tell reports
     * SINK_RETRY, and the broker finds the message with smaller batches. */
    SINK_FAILED,
};

struct sink_result {
    /* One for each message. The caller provides the array. */
    enum sink_outcome *outcomes;
    /* Likewise, or NULL. A message with SINK_REJECTED or SINK_FAILED gets its
     * cause. */
    char (*reject_errors)[SINK_ERROR_SIZE];
    /* The destination asks for this pause before the next batch. 0: no request.
     * At most SINK_RETRY_AFTER_MAX_MS. */
    uint32_t retry_after_ms;
    /* The cause of the first SINK_RETRY or SINK_FAILED, and of the first
     * SINK_REJECTED. Empty if no message has that outcome. */
    char retry_error[SINK_ERROR_SIZE];
    char reject_error[SINK_ERROR_SIZE];
    /* One for each message, or NULL. The caller zeroes the array. For a message
     * with SINK_RETRY, the destination can ask for a pause of only its topic:
     * SINK_THROTTLE_UNTIMED, or up to SINK_RETRY_AFTER_MAX_MS. */
    uint32_t *throttle_ms;
};

struct sink_pool_limits {
    uint32_t batches;  /* at a time; 1 to SINK_CONCURRENCY_MAX */
    uint32_t messages; /* that one request can carry; 1 to SINK_BATCH_MAX */
};

/* A destination that writes several batches at a time. The broker then does not
 * call deliver(), and keeps an ordered topic in one batch at a time. Owner: the
 * sink's thread, except for wake(). */
struct sink_pool {
    struct sink_pool_limits (*limits)(void *instance);
    /* Like deliver(), but returns at once. Its arguments stay valid until
     * wait() has returned the result. */
    void (*start)(void *instance, const struct sink_batch *batch,
                  struct sink_result *result);
    /* Makes progress, and waits for at most `timeout_ms`, apart from a login.
     * Writes the results of the batches that have ended to `ended`, and returns
     * their number. It may return 0 early. */
    size_t (*wait)(void *instance, int timeout_ms, struct sink_result **ended);
    /* Any thread. The running or the next wait() returns promptly. */
    void (*wake)(void *instance);
    /* May be NULL. True if wait() has work even without a batch. */
    bool (*is_busy)(void *instance);
};

/* `settings` is a JSON object with the destination's own fields only: the
 * caller removes "type", "filter" and the other fields that all sinks have. No
 * function changes it or keeps a reference to it. */
struct sink_destination {
    uint32_t version;            /* SINK_INTERFACE_VERSION */
    const char *type;            /* as in the file's name */
    uint32_t default_batch_size; /* 1 to SINK_BATCH_MAX */
    /* The settings that decide who receives the secrets, or who can read them
     * in transit. A stored secret is reused only while these are unchanged.
     * "a.b" is the member b, in any case, of the object a. Ends with NULL. */
    const char *const *address_fields;

    /* ---- Any thread. These two use neither the network nor files. */

    /* Returns 0, or -1 with an error that names the field. Unknown fields are
     * errors. So is SINK_REDACTED in place of a secret. */
    int (*validate)(const json_t *settings, char *error);
    /* Returns a new object with the same fields, in which SINK_REDACTED
     * replaces each secret, also inside a URL or a connection string. Only this
     * copy may be shown or logged. `settings` must be valid. */
    json_t *(*redact)(const json_t *settings);

    /* ---- The sink's own thread. These block, for a time that the
     * destination's "timeout_s" setting bounds for each request. */

    /* Does not wait for a connection: deliver() and test() connect, and
     * reconnect after a failure. Returns NULL with an error if the settings are
     * invalid or a file that they name is unusable. `name` is the sink's. */
    void *(*open)(const char *name, const json_t *settings, char *error);
    /* Sets every field of `result` and every outcome. It attempts the messages
     * in the batch's order. After a failure it may leave the rest unattempted,
     * and does so once it has run for half of "timeout_s". */
    void (*deliver)(void *instance, const struct sink_batch *batch,
                    struct sink_result *result);
    /* Checks the address, the credentials and the table or topic, and stores
     * nothing. An HTTP service receives a request that is marked as a test.
     * Returns 0, or -1 with an error. */
    int (*test)(void *instance, char *error);
    /* Any thread, between open() and close(). The running deliver() or test()
     * and all later ones return promptly; unconfirmed messages get SINK_RETRY.
     * libpq and librdkafka still finish a host name lookup. */
    void (*interrupt)(void *instance);
    void (*close)(void *instance);

    const struct sink_pool *pool; /* NULL: one batch at a time */
};

__attribute__((visibility(
    "default"))) extern const struct sink_destination avocet_sink_destination;

#endif
