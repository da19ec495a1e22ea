/* Makes a configured administrator password valid on every node.
 *
 * An operator who has forgotten the password of the user admin configures a new
 * one on one node and reloads it. If the cluster stores a different password,
 * that node replaces it as soon as it has a quorum, which also revokes the
 * tokens of the old one. This happens once per start or new password.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_PASSWORD_RESET_H
#define ADMIN_HTTP_AUTH_PASSWORD_RESET_H

#include "admin/http/core/context.h"

/* Call once a second. */
void password_reset_tick(struct http *h);

/* Replaces the node's own password and ends the logins of the user admin.
 * Takes both buffers; `record` is the password's hash. */
void password_reset_begin(struct http *h, struct buf *password,
                          struct buf *record);

/* Wipes the passwords in h->own. */
void password_reset_close(struct http *h);

#endif
