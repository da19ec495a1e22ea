/* The one right-to-act decision: every path (a packet, a will, a retained,
 * queued or delayed message that goes out late, a session resumed, the HTTP
 * API, a message from another node) asks here. It asks the plugins of the
 * listener's realm in order; the broker's own rules stand before them. Fails
 * closed: a plugin's error never allows anything. If a plugin is busy or fails
 * to authorize a client's packet, the client is disconnected with 0x89, so that
 * it sends the packet again.
 *
 * The broker's own rules:
 * - A client without any credentials comes in where its listener allows
 *   anonymous clients, and nowhere else.
 * - A user name that no plugin can check is a label: it comes in where
 *   anonymous clients may. It is ignored if the listener's rules also serve a
 *   listener that checks names.
 * - A user name proved by the transport needs no password.
 * - Clients do not publish to $SYS, unless system_publish is on and a plugin
 *   allows it. So $SYS is asked about even where decides() says no. The state
 *   topic of a client's own bridge counts as an ordinary topic.
 * - Everything else is allowed where no plugin of the realm gives rights; where
 *   one does, what no plugin has an answer to is denied, unless one that judges
 *   only what comes in has let it in.
 *
 * Immutable once open, but for what plugins keep: a reload opens a new one,
 * hands it to all workers and the replica, and gives up the old one.
 * Owner: any thread. */
#ifndef BROKER_ACCESS_H
#define BROKER_ACCESS_H

#include "broker/config/config.h"
#include "broker/state/machine/machine.h"

struct access;
struct session_access;

/* Opens the plugins that cfg names. 0, or an ERR_* with a sentence in error
 * (256 bytes). What is needed of `cfg` is copied. */
int access_open(struct access **out, const struct config *cfg, char *error);
/* At a reload, before `a` is in use: it replaces `previous`. */
void access_succeed(struct access *a, const struct access *previous);
/* What the cluster says of it counts, too. Any thread. */
void access_set_system_publish(struct access *a, bool on);
/* The effective message_size_limit, for replays; 0: none. Any thread. */
void access_set_message_size_max(struct access *a, uint32_t bytes);
uint32_t access_message_size_max(const struct access *a);
struct access *access_ref(struct access *a);
/* The last one stops (see access_stop) and closes the plugins. */
void access_unref(struct access *a); /* accepts NULL */
/* Waits for answers under way (what has not begun is answered as busy); when it
 * returns none will be posted any more, and every question is refused. To be
 * called before the inboxes that answers go to are destroyed, when nobody asks
 * any more. Idempotent. Not by a plugin's thread. */
void access_stop(struct access *a);

/* For workers (struct session_host.access) and everybody else who asks. A
 * state of exchange() that began with another access object is known to be
 * foreign: the step is refused as busy, exchange_end() does nothing. */
struct session_access access_table(struct access *a);
/* Keys of TLS-PSK; a context that asks holds the access object. */
struct tls_psk access_psk(struct access *a);
/* Does any realm have plugins that give rights? If not, all that
 * access_allow_late() would deny is $SYS. */
bool access_decides(const struct access *a);
/* Does anything but the user database check user names? */
bool access_has_other_logins(const struct access *a);
/* May this message go out now, though its publisher is not connected here (a
 * delayed message, a will)? Where the listener that it came through is not
 * known, all realms have to allow it. For one that `was_denied`, every source
 * is asked, and one that cannot answer at once denies. */
bool access_allow_late(struct access *a, const struct machine_late *late);
/* Tells plugins that the session of a client, who may have been elsewhere, is
 * over. */
void access_session_ended(struct access *a, struct bytes client_id,
                          struct bytes username, struct bytes peer,
                          struct bytes listener);
/* Who publishes what plugins want to say. */
struct avocet_message;
void access_serve(struct access *a,
                  bool (*publish)(void *ctx, const struct avocet_message *m),
                  void *ctx);
/* Whether this node leads the cluster, which plugins may ask for. */
void access_lead(struct access *a, bool leads);
/* Bridges: see plugins/api/bridge_node.h. Polling is for the cluster thread. */
struct bridge_node;
bool access_has_bridges(const struct access *a);
bool access_poll_bridges(struct access *a, const struct bridge_node *node);
/* While `hold` is set, a successful login is answered only when it is cleared
 * again. The bridges' own clients are not held. */
void access_hold_logins(struct access *a, bool hold);
bool access_holds_logins(const struct access *a);
/* Has a plugin answer a call of one of its own HTTP routes: see host_http() in
 * plugins/host/host.h. */
struct avocet_http_request;
int access_http(struct access *a, struct bytes plugin,
                const struct avocet_http_request *request,
                void (*done)(void *ctx, int status, struct bytes json),
                void *ctx);
/* How often plugins were asked, answered late, refused as busy, erred, for the
 * API; since the process began. */
struct access_counts {
    uint64_t questions, late, refused_busy, errors;
};
void access_counts(const struct access *a, struct access_counts *out);

#endif
