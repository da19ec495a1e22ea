/* A CONNECT with the client id of another user's session.
 *
 * The option session_owner says whether it is refused. Otherwise it may resume
 * the session, and each delivery is authorized for the new user. A source that
 * is not asked on delivery must first allow each of the session's subscriptions
 * for that user. All this precedes OPEN's effects, so a refusal leaves the
 * session, its connection and its will alone. Owner: one worker. */
#ifndef BROKER_SESSION_CONTROL_OWNER_H
#define BROKER_SESSION_CONTROL_OWNER_H

#include "broker/route/exchange.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

/* Call when the login is accepted. Sets anonymous, name_checked and
 * name_ignored. `has_credentials`: CONNECT had a user name or a password. */
void owner_assess_name(struct session *s, bool has_credentials);
/* Sets the flags for the owner, and returns exchange_command.may_inherit. */
bool owner_prepare_open(const struct session *s, struct command_open *open);
/* Takes an EXCHANGE_INHERIT, and authorizes its subscriptions. */
void owner_take_inherit(struct session_host *h, struct exchange_command *x);
/* Is the session waiting for the authorization of such a subscription? */
bool owner_is_inheriting(const struct session *s);
/* That result has come; `reason` is the exchange_access's. */
void owner_resume(struct session *s, uint8_t reason);
/* Ends the connection with 0x87, because the session is another user's.
 * `cause` is copied; NULL: the usual one. */
void owner_refuse(struct session *s, const char *cause);

#endif
