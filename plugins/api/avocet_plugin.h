/* Avocet's plugin interface, ABI version 1. This header depends on nothing else
 * in Avocet, so you can copy it into your project. See
 * docs/contributing/writing-plugins.md for a guide, and plugins/example/ for a
 * starting point.
 *
 * A plugin is a shared object that exports
 *
 *     const struct avocet_plugin *avocet_plugin(uint32_t abi);
 *
 * The broker calls this function after loading, with its own AVOCET_PLUGIN_ABI.
 * Return the plugin's description, which the broker copies, or NULL if the
 * plugin does not support that version.
 *
 * Compatibility. A struct that starts with struct_size is only extended at its
 * end. The side that fills it in sets struct_size to its own sizeof, and the
 * reader treats missing members as zero. An old plugin therefore runs with a
 * new broker. A new plugin runs with an old broker if it checks struct_size
 * before it uses a new member. AVOCET_PLUGIN_ABI changes only when this is not
 * sufficient.
 *
 * Instances. open() is called once for each `plugin` line, and again on every
 * configuration reload. The new instance is opened while the old one is still
 * running; the old one is then stopped and closed. Keep all data in the state
 * that open() returns, not in global variables.
 *
 * Threads. open(), stop() and close() never run concurrently with another
 * callback of the same instance. All other callbacks are called from several
 * threads at once, so the state must be immutable or protected by a lock. These
 * threads serve clients: except for tick() and http(), a callback must not
 * block on the network, the disk, a slow hash or a contended lock. Pass slow
 * work to host->work() or to your own thread, and return AVOCET_LATER.
 *
 * Memory. Pointers passed to a callback are valid until it returns; copy what
 * you need for longer. A struct avocet_text has a size and no terminator, and
 * its pointer is never NULL. Treat its content as untrusted input. Names and
 * topics are well-formed UTF-8 without U+0000. Passwords, authentication data
 * and payloads are arbitrary bytes.
 *
 * Failures. The broker fails closed: an error never grants access. */
#ifndef AVOCET_PLUGIN_H
#define AVOCET_PLUGIN_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define AVOCET_PLUGIN_ABI    1u
#define AVOCET_PLUGIN_SYMBOL "avocet_plugin"

/* The result of a callback, or of host->answer(). */
enum avocet_answer {
    /* No decision: the next plugin is called. If no plugin decides,
     * authorization is denied (but see AVOCET_PLUGIN_NOT_DELIVERIES and
     * AVOCET_PLUGIN_NOT_DUE). A client with a user name is rejected, and one
     * without is accepted if its listener allows anonymous clients. */
    AVOCET_IGNORE = 0,
    AVOCET_ALLOW = 1, /* no further plugin is called */
    AVOCET_DENY = 2,  /* no further plugin is called */
    AVOCET_LATER = 3, /* the plugin will call host->answer() for this request */
    /* The plugin cannot decide, for example because its server is down. The
     * request fails and is counted and logged. In authentication, the client
     * receives "server unavailable" (0x88), which is not a failed login: use
     * AVOCET_DENY for invalid credentials. In the authorization of a PUBLISH or
     * SUBSCRIBE, the client is disconnected (0x89), so that it tries again. */
    AVOCET_ERROR = 4,
    /* Like AVOCET_ERROR, but for overload: not logged, and always 0x89. */
    AVOCET_BUSY = 5,
    /* Enhanced authentication only: send the result's data to the client and
     * wait for its next step. */
    AVOCET_CONTINUE = 6,
};

enum avocet_action {
    AVOCET_PUBLISH = 1,   /* the client publishes, or its will is due */
    AVOCET_SUBSCRIBE = 2, /* the topic is a filter, without $share/group/ */
    AVOCET_DELIVER = 3,   /* a message is about to be sent to the client */
};

enum avocet_client_event {
    AVOCET_CONNECTED = 1,
    AVOCET_DISCONNECTED = 2,
};

enum avocet_log_level {
    AVOCET_LOG_ERROR = 0,
    AVOCET_LOG_WARNING = 1,
    AVOCET_LOG_NOTICE = 2,
    AVOCET_LOG_INFO = 3,
    AVOCET_LOG_DEBUG = 4,
};

struct avocet_text {
    const char *data;
    size_t size; /* bytes */
};

/* One plugin_opt_NAME VALUE line of the configuration. */
struct avocet_option {
    const char *name, *value;
};

struct avocet_client {
    uint32_t struct_size;
    uint32_t listener; /* index; UINT32_MAX: not a listener of this node */
    struct avocet_text listener_name; /* for example "tcp:1883" */
    struct avocet_text client_id;
    struct avocet_text username; /* empty: anonymous */
    struct avocet_text address;  /* IP address without port; may be empty */
    /* The data that this plugin attached at login (see avocet_result). Empty if
     * there is none, or if the client is no longer connected. */
    struct avocet_text grant;
    /* The common name of the client's verified TLS certificate. Empty if there
     * is none, or if the client is no longer connected. Since 0.3.0: check
     * struct_size. */
    struct avocet_text certificate_name;
};

#define AVOCET_HAS_USERNAME 0x01u
#define AVOCET_HAS_PASSWORD 0x02u

struct avocet_credentials {
    uint32_t struct_size;
    uint32_t flags;              /* AVOCET_HAS_* */
    struct avocet_text password; /* never log it, and wipe your copies */
};

/* An action to authorize. The topic includes the listener's mount point, and
 * has no $share/ or $delayed/ prefix. */
struct avocet_act {
    uint32_t struct_size;
    uint32_t action; /* enum avocet_action */
    struct avocet_text topic;
    uint8_t qos;
    uint8_t retain; /* 0 or 1 */
    /* 1: a delayed message or will, authorized when it arrived, is now due.
     * `request` is 0 in this case. */
    uint8_t due;
    uint64_t flags; /* AVOCET_ACT_*. Since 0.7.0: check struct_size. */
};

/* The broker checks a cached permission again, and no client waits for the
 * result. See avocet_host.recheck_after(). */
#define AVOCET_ACT_BACKGROUND 0x01u

/* A message that a client publishes or is about to receive. */
struct avocet_message {
    uint32_t struct_size;
    uint8_t qos;
    uint8_t retain; /* 0 or 1 */
    struct avocet_text topic;
    struct avocet_text payload;
    /* Encoded as in an MQTT 5.0 PUBLISH packet, without the leading length.
     * Empty for MQTT 3 clients. */
    struct avocet_text properties;
};

/* The parts of a message that a hook may replace. */
enum avocet_part {
    AVOCET_TOPIC = 0, /* or the topic filter */
    AVOCET_PAYLOAD = 1,
    AVOCET_PROPERTIES = 2,
};

/* Valid during a hook's call. set() copies the data. */
struct avocet_change {
    uint32_t struct_size;
    void (*set)(const struct avocet_change *change, uint32_t part,
                const void *data, size_t size);
};

/* Valid during the call of welcome(). */
struct avocet_welcome {
    uint32_t struct_size;
    /* Subscribes the client. The filter may be a shared subscription. `options`
     * is the Subscription Options byte of MQTT 5.0 (§3.8.3.1), with the QoS in
     * its two lowest bits. */
    void (*subscribe)(const struct avocet_welcome *welcome, const char *filter,
                      size_t size, uint8_t options);
};

/* The client's part of one step of enhanced authentication. */
struct avocet_step {
    uint32_t struct_size;
    struct avocet_text method; /* for example "SCRAM-SHA-256" */
    struct avocet_text data;   /* may be empty */
};

/* The details of an authentication result. In a callback's `result`, pointers
 * must stay valid until the next callback of the same exchange, the last of
 * which is exchange_end(). For host->answer(), they must stay valid until it
 * returns. */
struct avocet_result {
    uint32_t struct_size;

    /* For enhanced authentication: */
    /* Sent to the client with CONTINUE and ALLOW. At most 65535 bytes. */
    struct avocet_text data;

    /* With ALLOW, also for authenticate() if it calls host->answer(): */
    /* The authenticated user name. Empty: the one in CONNECT. */
    struct avocet_text username;
    /* At most 32768 arbitrary bytes to store with the connection. They are
     * passed in avocet_client to plugins of the same name, even after a
     * reload. */
    struct avocet_text grant;
    /* Only for authenticate(): disconnect the client (0x87) after this many
     * seconds. 0: never. */
    uint32_t valid_s;
};

/* A request to /api/v5/plugins/<plugin>/<route>?<query>. The broker has already
 * checked the caller's role: viewers may use GET, and all other methods require
 * an administrator. */
struct avocet_http_request {
    uint32_t struct_size;
    struct avocet_text method; /* "GET", "POST", "PUT" or "DELETE" */
    struct avocet_text route;  /* percent-decoded, for example "counts" */
    struct avocet_text query;  /* not decoded: "from=1&topic=a%2Fb" */
    struct avocet_text body;   /* JSON, at most 1 MiB; may be empty */
    struct avocet_text user;   /* the API user who sent the request */
};

/* Valid during the call of http(). write() appends to the response body, which
 * must be a JSON object or array. */
struct avocet_http_answer {
    uint32_t struct_size;
    void (*write)(const struct avocet_http_answer *answer, const char *json,
                  size_t size);
};

/* The broker's services. Any thread may call them from the start of open()
 * until stop() returns, and log() until close() returns. The struct is valid
 * until close() returns. */
struct avocet_host {
    uint32_t struct_size;
    uint32_t abi;

    /* Logs one line; omit the newline. The text is quoted and escaped, so it
     * may contain a client's names. Do not log secrets. */
    void (*log)(const struct avocet_host *host, int level,
                const char *sentence);

    /* Completes a request whose callback returned AVOCET_LATER. Call it exactly
     * once, with any other result; it may be called before the callback has
     * returned, and after the client has disconnected. `result` may be NULL
     * except with AVOCET_CONTINUE; otherwise set its struct_size. Do not hold a
     * lock: this function may call the callbacks of any plugin. */
    void (*answer)(const struct avocet_host *host, uint64_t request, int answer,
                   const struct avocet_result *result);

    /* Calls fn(arg, cancelled) once, on a thread that may block briefly, for
     * example to hash a password. All plugins share a few such threads and a
     * bounded queue. Returns 1, or 0 if the queue is full or closed; fn is then
     * not called, and the callback should return AVOCET_BUSY. If `cancelled` is
     * 1, the instance is stopping: fn should skip the work, answer its request
     * with AVOCET_BUSY and free its data. */
    int (*work)(const struct avocet_host *host,
                void (*fn)(void *arg, int cancelled), void *arg);

    uint64_t (*now_ms)(void);               /* CLOCK_MONOTONIC */
    void (*random)(void *out, size_t size); /* cryptographically secure */
    /* Compares in constant time. Returns 1 if equal. */
    int (*equal)(const void *a, const void *b, size_t size);

    /* Only in open(): disables callbacks (AVOCET_WITHOUT_*) that this instance
     * does not need with its options. They are then treated as NULL. */
    void (*without)(const struct avocet_host *host, uint64_t callbacks);

    /* metric() registers the counter "plugin_<plugin>_<name>" for the API and
     * Prometheus, and returns a handle for count(). Counters survive a reload.
     * A negative handle means that there are too many counters; count() ignores
     * it. */
    int (*metric)(const struct avocet_host *host, const char *name);
    void (*count)(const struct avocet_host *host, int metric, uint64_t by);

    /* Returns 1 on the cluster's leader, for work that only one node should do.
     * The leader can change at any time, and briefly there may be none. */
    int (*leads)(const struct avocet_host *host);

    /* Publishes a message to a topic that does not start with '$'. It bypasses
     * authorization and hooks. Returns 1 if the message was queued; it can
     * still be lost if this node fails. Returns 0 if the message is invalid,
     * the queue is full, or the broker is not running yet. The user properties
     * job-ack and delayed-cancel are invalid here, and dedup-id is renamed to
     * origin-dedup-id. */
    int (*publish)(const struct avocet_host *host,
                   const struct avocet_message *message);

    /* Returns 1 if the client of an unanswered authenticate() request has left
     * or timed out. The plugin may then skip slow work and answer AVOCET_BUSY.
     * Returns 0 for any other request. Since 0.3.0: check struct_size. */
    int (*abandoned)(const struct avocet_host *host, uint64_t request);

    /* Only in open(), for a plugin whose permissions change without a reload.
     * The broker calls authorise() again for a result that it has cached for
     * this many seconds (at least 1). For a permission to publish, it does so
     * in the background, and ERROR and BUSY leave the permission in effect.
     * With AVOCET_PLUGIN_NOT_DELIVERIES, it does the same for a subscription
     * that receives messages, and a denial disconnects the client.
     * Since 0.6.0: check struct_size. */
    void (*recheck_after)(const struct avocet_host *host, uint32_t seconds);
};

/* For avocet_host.without(). */
#define AVOCET_WITHOUT_AUTHENTICATE 0x01u
#define AVOCET_WITHOUT_AUTHORISE    0x02u
#define AVOCET_WITHOUT_PUBLISHED    0x04u

/* authorise() may return AVOCET_LATER. Without this flag, its `request` is
 * always 0. */
#define AVOCET_PLUGIN_AUTHORISES_LATER 0x01u
/* authorise() is not called for AVOCET_DELIVER. A client receives everything it
 * was allowed to subscribe to, unless another plugin denies it. This avoids a
 * call for each delivery. */
#define AVOCET_PLUGIN_NOT_DELIVERIES 0x02u
/* authorise() is not called again when a will or delayed message is due. The
 * message is published unless another plugin denies it. */
#define AVOCET_PLUGIN_NOT_DUE 0x04u
/* The plugin's grants restrict their clients, whatever the order of plugins.
 * For a client with such a grant, authorise() is also called before the earlier
 * plugins, with `request` 0. ALLOW and IGNORE have no effect in that call, and
 * any other result is final. Brokers before 0.3.0 ignore this flag. */
#define AVOCET_PLUGIN_GRANT_RESTRICTS 0x08u
/* Despite AVOCET_PLUGIN_NOT_DELIVERIES, authorise() is called for deliveries to
 * a client that has this plugin's grant, with `request` 0. Only ALLOW has an
 * effect in that call. Brokers before 0.3.0 ignore this flag. */
#define AVOCET_PLUGIN_GRANT_DELIVERS 0x10u

/* The plugin's description. `name` and `open` are required; other callbacks may
 * be NULL. A callback's `request` identifies it for host->answer(). If it is 0,
 * the result is needed immediately, and AVOCET_LATER means AVOCET_DENY. */
struct avocet_plugin {
    uint32_t struct_size;
    uint32_t abi;        /* the AVOCET_PLUGIN_ABI it was compiled with */
    const char *name;    /* for logs, metrics and routes: "my-plugin" */
    const char *version; /* for example "1.0" */
    uint64_t flags;      /* AVOCET_PLUGIN_* */

    /* Creates an instance. Set *state and return 0. On failure, write a
     * terminated message for the administrator to `error` (256 bytes) and
     * return another value. The broker then does not start, or keeps its
     * previous configuration. `host` and `options` are valid until close()
     * returns. May block. */
    int (*open)(const struct avocet_host *host,
                const struct avocet_option *options, size_t option_count,
                void **state, char *error, size_t error_size);
    /* No further requests will arrive. Answer all pending requests and join
     * your threads. Afterwards, do not call host->answer() or host->work(). The
     * broker denies any request that is still unanswered. May block for a few
     * seconds. */
    void (*stop)(void *state);
    /* Frees the state. Called after stop() and after every exchange_end(). */
    void (*close)(void *state);

    /* Authenticates a client. Called once per CONNECT, unless a client
     * certificate or PSK has already established the user name. */
    int (*authenticate)(void *state, const struct avocet_client *client,
                        const struct avocet_credentials *credentials,
                        uint64_t request);

    /* Authorizes an action. The broker caches the result while the client keeps
     * using the same topic, until the next reload or host->recheck_after(). */
    int (*authorise)(void *state, const struct avocet_client *client,
                     const struct avocet_act *act, uint64_t request);

    /* Enhanced authentication (MQTT 5.0 §4.12), in CONNECT or for
     * re-authentication. exchange_start() returns AVOCET_IGNORE for a method
     * that it does not implement. Otherwise it may set *exchange to its own
     * data, before it answers. Each later step goes to exchange_next().
     * exchange_end() is called exactly once for each non-NULL *exchange, and
     * never while a step is unanswered. The steps of one exchange are called in
     * sequence, but on different threads. */
    int (*exchange_start)(void *state, const struct avocet_client *client,
                          const struct avocet_step *step, void **exchange,
                          struct avocet_result *result, uint64_t request);
    int (*exchange_next)(void *state, const struct avocet_client *client,
                         const struct avocet_step *step, void *exchange,
                         struct avocet_result *result, uint64_t request);
    void (*exchange_end)(void *state, void *exchange);

    /* Writes the key of a TLS-PSK identity and returns its size, at most
     * key_size bytes. Return 0 for an unknown identity; the next plugin is then
     * called. `hint` is the listener's psk_hint. Both strings are terminated
     * and never NULL. */
    size_t (*psk_key)(void *state, uint32_t listener, const char *hint,
                      const char *identity, uint8_t *key, size_t key_size);

    /* A client connected or disconnected; `reason` is an MQTT 5.0 reason code.
     * After a reload, an instance also sees the disconnection of clients that
     * connected before it was opened. */
    void (*event)(void *state, const struct avocet_client *client,
                  int client_event, uint8_t reason);

    /* ---- Hooks. The broker calls the hooks of all plugins of the listener, in
     * configuration order, and each sees the changes of the previous ones.
     * Hooks run for every message, so keep them fast; a hook that no plugin
     * implements costs nothing. They cannot return AVOCET_LATER. */

    /* Called for a client's PUBLISH before authorization, which applies to the
     * changed message. The topic is as the client sent it, without $dedup/KEY/
     * and $delayed/. A hook can add dedup-id, job-ack or delayed-cancel, but
     * removing one has no effect, and altering one refuses the message.
     * Return AVOCET_IGNORE to continue, or AVOCET_DENY to reject the message
     * (0x87). Under backpressure it can be called again for the same message
     * and must return the same result. It is called for wills and delayed
     * messages when they arrive, not when they are due. Rejecting a will
     * rejects the connection. */
    int (*publish)(void *state, const struct avocet_client *client,
                   const struct avocet_message *message,
                   const struct avocet_change *change);
    /* Called exactly once for each message that was authorized and accepted.
     * That is before its commit, so it may yet turn out to be a duplicate, or
     * be refused for a condition or a limit. */
    void (*published)(void *state, const struct avocet_client *client,
                      const struct avocet_message *message);
    /* Called for each filter of a SUBSCRIBE, or of an UNSUBSCRIBE (`remove` is
     * 1), before authorization and without $share/group/. Change both in the
     * same way, or clients cannot unsubscribe. */
    void (*filter)(void *state, const struct avocet_client *client, int remove,
                   const struct avocet_text *filter,
                   const struct avocet_change *change);
    /* Called when a client has been accepted. Subscriptions added here bypass
     * authorization, but their deliveries are authorized as usual. */
    void (*welcome)(void *state, const struct avocet_client *client,
                    const struct avocet_welcome *welcome);
    /* Called before an authorized message is sent to a client. Return
     * AVOCET_IGNORE to send it, or AVOCET_DENY to skip this client. */
    int (*deliver)(void *state, const struct avocet_client *client,
                   const struct avocet_message *message);

    /* A session has ended, with its connection or by expiry. The client may
     * already have a new one. Called on the cluster's leader; during a leader
     * change it may be called on two nodes or on none. Must not block. */
    void (*session_ended)(void *state, const struct avocet_client *client);

    /* ---- These two may block briefly, but stopping the plugin waits for
     * them. */

    /* Called once a second on every node, never concurrently, starting when all
     * plugins are open. */
    void (*tick)(void *state);
    /* Handles a request to one of the plugin's routes on this node. Return the
     * HTTP status, 404 for an unknown route. May be called concurrently. The
     * caller waits for at most five seconds. */
    int (*http)(void *state, const struct avocet_http_request *request,
                const struct avocet_http_answer *answer);
};

#if defined(__GNUC__)
#define AVOCET_EXPORT __attribute__((visibility("default")))
#else
#define AVOCET_EXPORT
#endif

/* The function that a plugin exports. */
typedef const struct avocet_plugin *avocet_plugin_fn(uint32_t abi);
AVOCET_EXPORT const struct avocet_plugin *avocet_plugin(uint32_t abi);

#ifdef __cplusplus
}
#endif

#endif
