/* REVOKE deletes an account (an MQTT user, API user or API key) and cancels its
 * repeating delayed messages. Messages that fire only once stay.
 *
 * One command cancels a bounded slice. It leaves a tombstone, which is a
 * setting of the state machine:
 *
 * - No repeating message from before the deletion fires again, even if the
 *   account is created again. The leader cancels them with further commands.
 * - For REVOKE_GRACE_MS, or until the account is created again, new repeating
 *   messages are refused. The account's connections close a moment after the
 *   deletion, and their last messages follow it in the log.
 *
 * With `purges`, the MQTT user's rules are about to be deleted. Its pending
 * messages are then exempt from the authorization at their due time; see
 * model/purged_logins.h.
 *
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_REVOKE_H
#define BROKER_STATE_COMMANDS_REVOKE_H

#include "broker/state/ground/delayed.h"
#include "broker/state/model/events.h"

#define REVOKE_GRACE_MS 30000U

/* Does this stored message repeat, and is it from before a deletion? */
bool revoke_covers(const struct machine *m, const struct delayed_view *v);
/* Does this new message repeat, and was its owner deleted a moment ago? */
bool revoke_bars(const struct machine *m, const struct delayed_view *v);
/* Has another source than the user database checked its connection's login? */
bool revoke_spares_session(const struct machine *m, uint64_t session);
/* For the leader: appends commands for one slice of the remaining messages, and
 * for tombstones that have ended by this cluster time. It may visit every
 * tombstone. False if there is nothing to do. */
bool revoke_propose(const struct machine *m, uint64_t now_ms, struct buf *out);

#endif
