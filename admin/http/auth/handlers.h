/* The route handlers of this folder, by file. Each answers its request exactly
 * once, now or when its jobs return. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_HANDLERS_H
#define ADMIN_HTTP_AUTH_HANDLERS_H

struct request;

/* audit.c */
void api_audit_list(struct request *q);
void api_audit_internal(struct request *q);

/* keys.c */
void api_keys_list(struct request *q);
void api_keys_get(struct request *q);
void api_keys_create(struct request *q);
void api_keys_update(struct request *q);
void api_keys_rotate(struct request *q);
void api_keys_retire(struct request *q);
void api_keys_delete(struct request *q);

/* login.c */
void api_login_post(struct request *q);
void api_logout_post(struct request *q);
void api_tokens_use(struct request *q);
void api_tokens_end(struct request *q);

/* tenants.c */
void api_tenants_list(struct request *q);
void api_tenants_get(struct request *q);
void api_tenants_put(struct request *q);
void api_tenants_delete(struct request *q);

/* users.c */
void api_whoami_get(struct request *q);
void api_users_list(struct request *q);
void api_users_create(struct request *q);
void api_users_get(struct request *q);
void api_users_update(struct request *q);
void api_users_delete(struct request *q);
void api_users_change_password(struct request *q);

#endif
