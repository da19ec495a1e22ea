/* The route handlers of this folder, by file. Each answers its request exactly
 * once, now or when its jobs return. Owner: the admin thread. */
#ifndef ADMIN_HTTP_ACCESS_HANDLERS_H
#define ADMIN_HTTP_ACCESS_HANDLERS_H

struct request;

/* authenticator.c */
void api_authenticator_get(struct request *q);
void api_authenticator_configure(struct request *q);
void api_authenticator_status(struct request *q);
void api_sources_list(struct request *q);
void api_source_get(struct request *q);
void api_source_configure(struct request *q);
void api_source_status(struct request *q);

/* banned.c */
void api_banned_list(struct request *q);
void api_banned_create(struct request *q);
void api_banned_delete(struct request *q);
void api_banned_clear(struct request *q);

/* import_rules.c */
void api_rules_import(struct request *q);

/* import_users.c */
void api_mqtt_users_import(struct request *q);

/* mqtt_users.c */
void api_mqtt_users_list(struct request *q);
void api_mqtt_users_create(struct request *q);
void api_mqtt_users_get(struct request *q);
void api_mqtt_users_update(struct request *q);
void api_mqtt_users_delete(struct request *q);

/* rules.c */
void api_rules_list(struct request *q);
void api_rules_create(struct request *q);
void api_rules_clear(struct request *q);
void api_rules_get(struct request *q);
void api_rules_update(struct request *q);
void api_rules_delete(struct request *q);

#endif
