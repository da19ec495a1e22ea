/* /tenants: declares tenants; see broker/state/model/tenants.h. Changes are
 * made on the leader, one at a time. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_TENANTS_H
#define ADMIN_HTTP_AUTH_TENANTS_H

#include "admin/http/core/settings.h"

/* `done` gets a struct setting_rows with all tenants. */
void tenants_read(struct request *q, job_done_fn *done);
bool tenants_has_topics(const struct setting_rows *all, struct bytes tenant);

struct tenant_login {
    bool is_key; /* else an API user, unless: */
    struct bytes name;
    bool is_mqtt_user;
};
/* Proposes the login as a member of an existing tenant. Returns false after
 * answering. */
bool tenants_add_login(struct request *q, const struct setting_rows *all,
                       struct bytes tenant, struct tenant_login login,
                       job_done_fn *done);

/* The tenant that lists the login by its whole name. False if there is none.
 * `out` points into `all`. */
struct tenant;
bool tenants_find_listing(const struct setting_rows *all,
                          struct tenant_login login, struct tenant *out);
/* Proposes that tenant, if there is one, without the login. */
void tenants_remove_login(struct request *q, const struct setting_rows *all,
                          struct tenant_login login, job_done_fn *done);

/* Can the login leave that tenant and join `target`, or be in none if `target`
 * is empty? Returns false after answering. */
bool tenants_check_move(struct request *q, const struct setting_rows *all,
                        struct bytes target, struct tenant_login login);
/* Proposes a move that has been checked. Midway, the login is in no tenant. */
void tenants_move_login(struct request *q, const struct setting_rows *all,
                        struct bytes target, struct tenant_login login,
                        job_done_fn *done);

#endif
