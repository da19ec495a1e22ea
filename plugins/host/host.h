/* Loads, opens and asks plugins. A realm is a chain of them, asked in the order
 * of the configuration until one has an answer.
 *
 * Fails closed: an error of a plugin is never an ALLOW. What plugins answer
 * late comes through the function given to host_open(), on any thread.
 *
 * Owner: any thread may ask; one opens, stops and closes. Limits: SLOTS_MAX
 * questions that wait and SLOTS_MAX exchanges; beyond clients are refused as
 * busy. */
#ifndef PLUGINS_HOST_H
#define PLUGINS_HOST_H

#include "base/bytes.h"
#include "plugins/api/avocet_plugin.h"
#include "plugins/api/spec.h"

#include <stdbool.h>

struct host;

enum host_ask { HOST_AUTHENTICATE, HOST_AUTHORISE, HOST_EXCHANGE };
#define HOST_ASKS 3u

/* The asker's own words, handed back with the late answer. */
struct host_question {
    void *to;
    uint64_t conn, key;
    uint32_t ticket, flags;
};

struct host_answer {
    enum host_ask what;
    int answer; /* enum avocet_answer, not LATER; IGNORE: nobody had one */
    const struct avocet_client *client;
    struct bytes data;           /* of an exchange, or delivery rules */
    struct bytes username;       /* of an exchange or a login */
    struct bytes grant;          /* of a login: see struct host_login */
    uint32_t valid_s;            /* 0: for ever */
};

/* Everything is borrowed for the call. Any thread, several at once. */
typedef void host_answered_fn(void *ctx, const struct host_question *question,
                              const struct host_answer *answer);

/* Opens all plugins of all realms. 0, or an ERR_* with a sentence in error (256
 * bytes). The specifications must outlive the host. */
int host_open(struct host **out, const struct plugin_realm *realms,
              size_t realm_count, host_answered_fn *answered, void *ctx,
              char *error);
/* Answers what is under way, as busy if need be, and ends all exchanges. When
 * it returns no answer comes any more; questions are answered BUSY. Nobody asks
 * meanwhile. Idempotent. */
void host_stop(struct host *h);
/* Stops, if that was not done, and frees. Accepts NULL. */
void host_close(struct host *h);

/* Is there a plugin in the realm that answers such questions? */
bool host_asks(const struct host *h, unsigned realm, enum host_ask what);
/* Is there one that has an answer to what authorise() would be asked? Only
 * `action` and `due` matter. */
bool host_judges(const struct host *h, unsigned realm,
                 const struct avocet_act *act);
/* The shortest interval of the realm's recheck_after() calls; 0: none. */
uint32_t host_recheck_ms(const struct host *h, unsigned realm);
/* Is there one that authorizes, but is not asked about `act`? */
bool host_skips(const struct host *h, unsigned realm,
                const struct avocet_act *act);
/* Is there one that has keys? */
bool host_has_keys(const struct host *h, unsigned realm);
/* Is there an instance of this built-in plugin? */
bool host_has_plugin(const struct host *h, unsigned realm,
                     const struct avocet_plugin *plugin);
/* Is there one that checks logins? */
bool host_has_logins(const struct host *h, unsigned realm);
/* Can one other than the user database admit a user? A password file that has
 * never had a user, like that of a new Helm release, cannot. */
bool host_has_other_users(const struct host *h, unsigned realm);
/* Does one of the realm authorize by rules that `other` has too? That is so if
 * `other` has the same plugin, with at least the same options. */
bool host_shares_rules(const struct host *h, unsigned realm, unsigned other);
/* Does a plugin that authorizes later precede one with delivery rules? */
bool host_may_overrule_later(const struct host *h, unsigned realm);
/* Has host_stop() been called? */
bool host_is_stopping(const struct host *h);
/* Failures of plugins so far. */
uint64_t host_errors(const struct host *h);

/* What a plugin gave with its ALLOW: kept for the connection by the asker, who
 * hands it back as avocet_client.grant (it says whose it is). */
struct host_login {
    struct buf *grant; /* is appended to */
    uint32_t valid_s;  /* set; 0: for ever */
    struct buf *username; /* gets the one that replaces CONNECT's; or NULL */
};
/* An enum avocet_answer: LATER only when `question` is not NULL, IGNORE when
 * no plugin had an answer. `login` may be NULL. */
int host_authenticate(struct host *h, unsigned realm,
                      const struct avocet_client *client,
                      const struct avocet_credentials *credentials,
                      const struct host_question *question,
                      struct host_login *login);
/* No client waits for the login of host_question.conn any more, so plugins may
 * skip it. It is still answered. Remembers the last SLOTS_MAX connections. */
void host_abandon(struct host *h, uint64_t conn);
/* ALLOW also where no plugin had an answer, but one gives rights that is not
 * asked about this act (AVOCET_PLUGIN_NOT_…). */
int host_authorise(struct host *h, unsigned realm,
                   const struct avocet_client *client,
                   const struct avocet_act *act,
                   const struct host_question *question);
/* Asks the plugins for DELIVERY_RULES_ACTION, and appends their rules to
 * `rules`. These are incomplete after AVOCET_ERROR or AVOCET_BUSY. */
int host_delivery_rules(struct host *h, unsigned realm,
                        const struct avocet_client *client,
                        const struct avocet_act *act,
                        const struct host_question *question,
                        struct buf *rules);
/* Is the client a superuser, or has it an allow rule that names this shared
 * subscription? See GROUP_RULES_ACT_NAMED. */
bool host_invites(struct host *h, unsigned realm,
                  const struct avocet_client *client,
                  struct avocet_text subscription, uint8_t qos);
/* One step of an enhanced authentication. */
struct host_step {
    const struct avocet_step *from_client;
    uint64_t exchange;           /* 0 before the first step; see below */
    struct buf *data, *username; /* what the plugin gives is appended */
    struct buf *grant;           /* likewise; may be NULL */
};
/* The exchange's number is set at once, and not known any more after a final
 * answer (not CONTINUE, LATER), also one that comes late. One that is not known
 * is answered BUSY: it began with another host. */
int host_exchange(struct host *h, unsigned realm,
                  const struct avocet_client *client, struct host_step *step,
                  const struct host_question *question);
/* Harmless for one that is not known. */
void host_exchange_end(struct host *h, uint64_t exchange);
/* Whose key is wanted. */
struct host_identity {
    unsigned listener;
    const char *hint, *identity; /* hint NULL: none was given */
};
/* Size of the key, at most `size`; 0: none. */
size_t host_psk_key(struct host *h, unsigned realm,
                    const struct host_identity *id, uint8_t *key, size_t size);

/* ---- logins from a password or PSK file (login_files.c) */

/* At a reload, before `h` is in use: its `realm` serves the clients of
 * `previous_realm` in `previous`. Call it at most once for a realm. */
void host_succeed(struct host *h, unsigned realm, const struct host *previous,
                  unsigned previous_realm);
/* Did a password file admit the client, which no longer would? */
bool host_revokes(const struct host *h, unsigned realm,
                  const struct avocet_client *client);
/* A string that names the identity and its key in a PSK file, for mem_free().
 * NULL if no file has the identity. */
char *host_psk_login(const struct host *h, unsigned realm,
                     const char *identity);
/* `login` is from an earlier host: has its key been removed or replaced? */
bool host_psk_revokes(const struct host *h, unsigned realm, const char *login);

/* ---- hooks (hooks.c) */

/* Which ones the realm's plugins have, as bits. */
enum host_hook {
    HOST_HOOK_PUBLISH,
    HOST_HOOK_PUBLISHED,
    HOST_HOOK_FILTER,
    HOST_HOOK_WELCOME,
    HOST_HOOK_DELIVER,
};
uint8_t host_hooks(const struct host *h, unsigned realm);
/* Parts that were replaced are in `parts` (by enum avocet_part, 3) afterwards,
 * and *message points there. False: the message is refused. */
bool host_publish(struct host *h, unsigned realm,
                  const struct avocet_client *client,
                  struct avocet_message *message, struct buf *parts);
void host_published(struct host *h, unsigned realm,
                    const struct avocet_client *client,
                    const struct avocet_message *message);
/* False: it does not go out to this client. */
bool host_deliver(struct host *h, unsigned realm,
                  const struct avocet_client *client,
                  const struct avocet_message *message);
/* *filter points to `part` when it was replaced. */
void host_filter(struct host *h, unsigned realm,
                 const struct avocet_client *client, bool remove,
                 struct avocet_text *filter, struct buf *part);
/* Appends what the client is subscribed to, as SUBSCRIBE's payload has it. */
void host_welcome(struct host *h, unsigned realm,
                  const struct avocet_client *client, struct buf *filters);

/* ---- routes of plugins in the HTTP API (http.c) */

/* On a thread that may block. `json`: as the plugin wrote it; may be empty. */
typedef void host_http_done(void *ctx, int status, struct bytes json);
/* Has the plugin of that name answer; `request` must live until `done` was
 * called, which then is certain. ERR_NOTFOUND: there is none that has routes;
 * ERR_BUSY: too much waits. */
int host_http(struct host *h, struct bytes plugin,
              const struct avocet_http_request *request, host_http_done *done,
              void *ctx);

/* Publishes for plugins; any thread. NULL: nobody does. */
typedef bool host_publisher(void *ctx, const struct avocet_message *message);
void host_serve(struct host *h, host_publisher *publish, void *ctx);
/* This node is the one that does what only one may do, or is it no longer. */
void host_lead(struct host *h, bool leads);

/* ---- the bridge plugin, which is alone in its realm (bridges.c) */
struct bridge_node;
bool host_realm_is_bridge(const struct host *h, unsigned realm);
bool host_has_bridges(const struct host *h);
/* See bridge_poll_fn; true if there is no bridge. Cluster thread only. */
bool host_poll_bridges(struct host *h, const struct bridge_node *node);

void host_event(struct host *h, unsigned realm,
                const struct avocet_client *client, int client_event,
                uint8_t reason);
void host_session_ended(struct host *h, unsigned realm,
                        const struct avocet_client *client);

#endif
