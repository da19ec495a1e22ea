/* The plugin interface of Avocet, version 1. This header needs nothing else of
 * Avocet: copy it beside your plugin. docs/writing-plugins.md explains it,
 * plugins/example/ is a plugin to begin with.
 *
 * A plugin is a shared object that exports
 *
 *     const struct avocet_plugin *avocet_plugin(uint32_t abi);
 *
 * It is called once after loading, with AVOCET_PLUGIN_ABI of the broker, and
 * returns the plugin's description (static, it is copied), or NULL if the
 * plugin cannot work with that version.
 *
 * Growth. A struct that begins with struct_size grows at its end only; whoever
 * fills it in sets struct_size to its own sizeof, and whoever reads it takes
 * what lies beyond as zero. So an old plugin runs with a new broker, and a new
 * one with an old broker if it looks at struct_size before it uses something
 * new. AVOCET_PLUGIN_ABI rises only when that is not enough.
 *
 * Instances. open() is called once for each `plugin` line that is in force, and
 * again when the configuration is reloaded: the new instance is opened beside
 * the old one, which is stopped and closed when nobody asks it any more. Keep
 * everything in the state that open() gives out, and nothing in globals.
 *
 * Threads. open(), stop() and close() of an instance are called by one thread
 * at a time, and by none while another callback of that instance runs. Every
 * other callback comes from several threads at once: the state must be
 * immutable or locked. These threads serve clients: a callback must not block
 * (no network, no disk, no slow hash, no lock that is held for long), but for
 * tick() and http(), which have others. What takes its time is handed to
 * host->work() or to a thread of the plugin's own, and answered LATER.
 *
 * Memory. Pointers given to a callback are good until it returns; what is
 * needed for longer is copied. Texts have a size and no terminator, and hold
 * whatever a client sent: only that it is well-formed UTF-8 without U+0000 has
 * been checked, of passwords and authentication data nothing at all. No pointer
 * to a text is NULL, even when its size is 0.
 *
 * Failure. Whatever is not AVOCET_ALLOW lets nobody in and nothing through. */
#ifndef AVOCET_PLUGIN_H
#define AVOCET_PLUGIN_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define AVOCET_PLUGIN_ABI    1u
#define AVOCET_PLUGIN_SYMBOL "avocet_plugin"

/* What a callback returns, or host->answer() is given. */
enum avocet_answer {
    AVOCET_IGNORE = 0,   /* not for me: the next plugin is asked; behind the
                            last one authorise means DENY (but see
                            AVOCET_PLUGIN_NOT_…), authenticate what the listener
                            says of anonymous clients */
    AVOCET_ALLOW = 1,    /* yes; no other plugin is asked */
    AVOCET_DENY = 2,     /* no; no other plugin is asked */
    AVOCET_LATER = 3,    /* host->answer() will be called for this request */
    AVOCET_ERROR = 4,    /* DENY because something is broken: counted, logged */
    AVOCET_BUSY = 5,     /* DENY, and the client is told to try again (0x89) */
    AVOCET_CONTINUE = 6, /* exchanges only: the result's data goes to the
                            client, whose next step is awaited */
};

enum avocet_action {
    AVOCET_PUBLISH = 1,   /* the client sends a message, or its will is due */
    AVOCET_SUBSCRIBE = 2, /* topic is a filter, without $share/group/ */
    AVOCET_DELIVER = 3,   /* a message goes out to the client */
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

/* One plugin_opt_NAME VALUE of the configuration. */
struct avocet_option {
    const char *name, *value;
};

struct avocet_client {
    uint32_t struct_size;
    uint32_t listener; /* its number, UINT32_MAX: none of this node */
    struct avocet_text listener_name; /* "tcp:1883" */
    struct avocet_text client_id;
    struct avocet_text username; /* empty: anonymous */
    struct avocet_text address;  /* of the peer, without port; may be empty */
    struct avocet_text grant;    /* what this plugin gave the connection when it
                                    let it in (avocet_result); empty: nothing,
                                    or there is no connection any more */
};

#define AVOCET_HAS_USERNAME 0x01u
#define AVOCET_HAS_PASSWORD 0x02u

struct avocet_credentials {
    uint32_t struct_size;
    uint32_t flags;              /* AVOCET_HAS_… */
    struct avocet_text password; /* a secret: never log it, wipe copies */
};

/* Topics are as other clients see them: a mount point stands before them,
 * $share/… and $delayed/… are taken off. */
struct avocet_act {
    uint32_t struct_size;
    uint32_t action; /* enum avocet_action */
    struct avocet_text topic;
    uint8_t qos;
    uint8_t retain; /* 0 or 1 */
    uint8_t due;    /* 1: the client had the right when the message came in, and
                       it goes out now (delayed, a will); request is 0 */
};

/* What a client publishes, or is about to get. */
struct avocet_message {
    uint32_t struct_size;
    uint8_t qos;
    uint8_t retain; /* 0 or 1 */
    struct avocet_text topic;
    struct avocet_text payload;    /* any bytes */
    struct avocet_text properties; /* as PUBLISH of MQTT 5.0 has them, without
                                      their length; empty from older clients */
};

/* Parts that a hook may replace. */
enum avocet_part {
    AVOCET_TOPIC = 0, /* or filter */
    AVOCET_PAYLOAD = 1,
    AVOCET_PROPERTIES = 2,
};

/* For the time of a hook's call. What is given is copied at once. */
struct avocet_change {
    uint32_t struct_size;
    void (*set)(const struct avocet_change *change, uint32_t part,
                const void *data, size_t size);
};

/* For the time of a hook's call: adds a subscription of the client's. */
struct avocet_welcome {
    uint32_t struct_size;
    /* `options` are SUBSCRIBE's of MQTT 5.0 (§3.8.3.1), the QoS in its lowest
     * bits; the filter may be shared. */
    void (*subscribe)(const struct avocet_welcome *welcome, const char *filter,
                      size_t size, uint8_t options);
};

/* One step of an enhanced authentication, from the client. */
struct avocet_step {
    uint32_t struct_size;
    struct avocet_text method; /* "SCRAM-SHA-256" */
    struct avocet_text data;   /* any bytes; may be empty */
};

/* What an exchange gives back. For a callback's `result` the pointers must stay
 * good until the exchange's next callback (the last one is exchange_end()); for
 * host->answer() until that returns. */
struct avocet_result {
    uint32_t struct_size;
    struct avocet_text data;     /* for the client, with CONTINUE and ALLOW; at
                                    most 65535 bytes */
    struct avocet_text username; /* with ALLOW: who the client proved to be;
                                    empty: the one that it said in CONNECT */
    /* For authenticate(), with ALLOW by host->answer(): */
    struct avocet_text grant; /* is kept with the connection, over reloads too,
                                 and comes back in avocet_client, to plugins of
                                 the same name; any bytes, at most 32768 */
    uint32_t valid_s;         /* the connection is ended after that many seconds
                                 (0x87); 0: never */
};

/* A call of a route of the plugin's own in the HTTP API:
 * /api/v5/plugins/<plugin>/<route>?<query>. Who may read it may GET; every
 * other method takes an administrator. The broker has checked that. */
struct avocet_http_request {
    uint32_t struct_size;
    struct avocet_text method; /* "GET", "POST", "PUT" or "DELETE" */
    struct avocet_text route;  /* decoded; "counts" */
    struct avocet_text query;  /* as it came: "from=1&topic=a%2Fb" */
    struct avocet_text body;   /* JSON, at most 1 MiB; empty: none */
    struct avocet_text user;   /* of the API: who asks */
};

/* For the time of the call: adds to the answer, a JSON object or array. */
struct avocet_http_answer {
    uint32_t struct_size;
    void (*write)(const struct avocet_http_answer *answer, const char *json,
                  size_t size);
};

/* What the broker does for plugins. Every function may be called from any
 * thread, from the beginning of open() to the return of stop(); log() until the
 * return of close(). Lives until close() has returned. */
struct avocet_host {
    uint32_t struct_size;
    uint32_t abi;

    /* One line, without newline. Control characters are escaped. Never a
     * secret. */
    void (*log)(const struct avocet_host *host, int level,
                const char *sentence);

    /* The answer to a callback that returned LATER, exactly once, and not
     * AVOCET_LATER. May be called before the callback has returned. `result`
     * may be NULL but for exchanges that answer CONTINUE; it says its size. The
     * client may be gone meanwhile: that does not matter. May call this or
     * another plugin's callbacks before it returns: hold no lock. */
    void (*answer)(const struct avocet_host *host, uint64_t request, int answer,
                   const struct avocet_result *result);

    /* Has fn(arg, cancelled) called once by a thread of the broker's that may
     * block for a while (hashing, a file). There are few such threads for all
     * plugins, and the queue before them is bounded: 0 means that it is full or
     * closed and fn will not be called (return AVOCET_BUSY), else 1. When
     * `cancelled` is 1 the instance is being stopped: fn answers its request
     * (AVOCET_BUSY will do) and frees, but should not work any more. */
    int (*work)(const struct avocet_host *host,
                void (*fn)(void *arg, int cancelled), void *arg);

    uint64_t (*now_ms)(void);               /* CLOCK_MONOTONIC */
    void (*random)(void *out, size_t size); /* fit for keys and nonces */
    /* 1 when equal; takes a time that depends on size alone. */
    int (*equal)(const void *a, const void *b, size_t size);

    /* In open() only: these callbacks of this instance are not needed, as it is
     * configured. They count as NULL: nobody is asked, nothing is spent. */
    void (*without)(const struct avocet_host *host, uint64_t callbacks);

    /* A number that only rises, as the API and Prometheus show it:
     * "plugin_<plugin>_<name>". It goes on over reloads. metric() gives its
     * number, which count() takes; below 0: there are too many, and count()
     * does nothing. */
    int (*metric)(const struct avocet_host *host, const char *name);
    void (*count)(const struct avocet_host *host, int metric, uint64_t by);

    /* 1 on one node of the cluster, for what only one may do. That can change
     * at any time; for a moment nobody may have it. */
    int (*leads)(const struct avocet_host *host);

    /* Publishes a message of the plugin's own, to any topic but those below
     * '$'; nobody is asked for rights, no hook sees it. 1 when it is taken (it
     * may still be lost with the node); 0 when it is none, too much is waiting,
     * or the broker does not run yet. */
    int (*publish)(const struct avocet_host *host,
                   const struct avocet_message *message);
};

/* Of avocet_host.without(). */
#define AVOCET_WITHOUT_AUTHENTICATE 0x01u
#define AVOCET_WITHOUT_AUTHORISE    0x02u
#define AVOCET_WITHOUT_PUBLISHED    0x04u

/* The plugin answers LATER to authorise(). Without it authorise() is given
 * request 0. */
#define AVOCET_PLUGIN_AUTHORISES_LATER 0x01u
/* authorise() is not asked about AVOCET_DELIVER: what a client may subscribe to
 * it may read, unless another plugin denies it. Messages cost nothing then,
 * where no other plugin judges them. */
#define AVOCET_PLUGIN_NOT_DELIVERIES 0x02u
/* authorise() is not asked again about what is due (struct avocet_act): it goes
 * out, unless another plugin denies it. */
#define AVOCET_PLUGIN_NOT_DUE 0x04u

/* Callbacks that are NULL are never called; open is needed. `request` names the
 * question for host->answer(); 0 means that the answer cannot wait: LATER
 * counts as DENY. */
struct avocet_plugin {
    uint32_t struct_size;
    uint32_t abi;        /* AVOCET_PLUGIN_ABI that it was compiled with */
    const char *name;    /* for the log: "my-plugin" */
    const char *version; /* "1.0" */
    uint64_t flags;      /* AVOCET_PLUGIN_… */

    /* Returns 0 with a state, or another number with a sentence for the
     * administrator in error (terminated within error_size bytes, 256). Then
     * the broker does not start, or keeps what it had before the reload.
     * `host` and `options` live until close() has returned. May block. */
    int (*open)(const struct avocet_host *host,
                const struct avocet_option *options, size_t option_count,
                void **state, char *error, size_t error_size);
    /* No more questions will come. Answers what is under way; when it returns,
     * no thread of the plugin's is running, and host->answer() and host->work()
     * are not called any more. A request that is not answered by then is
     * denied. May block, for some seconds at most. */
    void (*stop)(void *state);
    /* After stop() and after every exchange has ended: frees the state. */
    void (*close)(void *state);

    /* May this client come in? Asked once per CONNECT, unless the transport
     * proved the user name (certificate, PSK). */
    int (*authenticate)(void *state, const struct avocet_client *client,
                        const struct avocet_credentials *credentials,
                        uint64_t request);

    /* May this client do this? The broker remembers answers for as long as the
     * client publishes to the same topic, and until the next reload. */
    int (*authorise)(void *state, const struct avocet_client *client,
                     const struct avocet_act *act, uint64_t request);

    /* Enhanced authentication (MQTT 5.0 §4.12), in CONNECT or later on to prove
     * oneself again. start() returns IGNORE for a method that is not its own;
     * otherwise it may put something of its own into *exchange, before it can
     * be answered. Each further step comes to next(). end() is called exactly
     * once for every *exchange that is not NULL, never while one of its steps
     * is unanswered. Steps of one exchange come one after the other, from
     * changing threads. */
    int (*exchange_start)(void *state, const struct avocet_client *client,
                          const struct avocet_step *step, void **exchange,
                          struct avocet_result *result, uint64_t request);
    int (*exchange_next)(void *state, const struct avocet_client *client,
                         const struct avocet_step *step, void *exchange,
                         struct avocet_result *result, uint64_t request);
    void (*exchange_end)(void *state, void *exchange);

    /* The key of a TLS-PSK identity (terminated text): its size in bytes, at
     * most key_size, or 0 when there is none and the next plugin is asked.
     * `hint` is what the listener told the client, never NULL. */
    size_t (*psk_key)(void *state, uint32_t listener, const char *hint,
                      const char *identity, uint8_t *key, size_t key_size);

    /* A session came, or its connection ended, with an MQTT 5.0 reason code.
     * After a reload a client can end that this instance never saw come. */
    void (*event)(void *state, const struct avocet_client *client,
                  int client_event, uint8_t reason);

    /* ---- Hooks. They are called for every plugin of the listener that has
     * them, in the order of the configuration, each seeing what the one before
     * left. Those that nobody has cost a message nothing; the others run on the
     * message path: a microsecond too much is one for each message. They cannot
     * answer later, and nothing they return stops the broker. */

    /* A client's PUBLISH, before rights are asked: they are about what the
     * hooks left. Topics are as the client wrote them, without $delayed/….
     * Returns AVOCET_IGNORE (go on) or AVOCET_DENY (0x87). A message that has
     * to wait comes again: same question, same answer. Wills and delayed
     * messages come when they are taken, not when they are due; who brings a
     * will that is refused is not let in. */
    int (*publish)(void *state, const struct avocet_client *client,
                   const struct avocet_message *message,
                   const struct avocet_change *change);
    /* It was allowed and taken, exactly once. */
    void (*published)(void *state, const struct avocet_client *client,
                      const struct avocet_message *message);
    /* A filter of SUBSCRIBE, or of UNSUBSCRIBE (`remove` 1), before rights are
     * asked, without $share/group/. Give both the same new one, or nobody can
     * unsubscribe. */
    void (*filter)(void *state, const struct avocet_client *client, int remove,
                   const struct avocet_text *filter,
                   const struct avocet_change *change);
    /* A client was let in. What it is subscribed to here it need not have the
     * right to subscribe to; messages are judged as always. */
    void (*welcome)(void *state, const struct avocet_client *client,
                    const struct avocet_welcome *welcome);
    /* A message is about to go out to the client, who has the right to it.
     * Returns AVOCET_IGNORE, or AVOCET_DENY: not to this one. */
    int (*deliver)(void *state, const struct avocet_client *client,
                   const struct avocet_message *message);

    /* The client's session is over: with its connection, or later, when its
     * time was up. The client may have begun another one already. Told on the
     * node that leads the cluster; when that changes at this moment, on two or
     * on none. It must not block. */
    void (*session_ended)(void *state, const struct avocet_client *client);

    /* ---- Not on the message path: may block for a while, but stop() waits for
     * them. */

    /* Once a second, on every node, and never twice at a time. The first one
     * comes when all plugins are open. */
    void (*tick)(void *state);
    /* Somebody calls a route of the plugin's own, on this node. Returns HTTP's
     * status, 404 for a route that is none. Several at once; whoever asks waits
     * for five seconds at most. */
    int (*http)(void *state, const struct avocet_http_request *request,
                const struct avocet_http_answer *answer);
};

#if defined(__GNUC__)
#define AVOCET_EXPORT __attribute__((visibility("default")))
#else
#define AVOCET_EXPORT
#endif

/* What a plugin exports. */
typedef const struct avocet_plugin *avocet_plugin_fn(uint32_t abi);
AVOCET_EXPORT const struct avocet_plugin *avocet_plugin(uint32_t abi);

#ifdef __cplusplus
}
#endif

#endif
