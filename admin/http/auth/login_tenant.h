/* Shows the tenant of API users and API keys. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_LOGIN_TENANT_H
#define ADMIN_HTTP_AUTH_LOGIN_TENANT_H

#include "admin/http/core/request.h"

/* Answers 200 with one login or an array of them, as the API shows them. Each
 * gets the fields tenant and locked_out, where they apply. Takes `logins`,
 * which must share no value with another object. */
void login_tenant_reply(struct request *q, bool are_keys, json_t *logins);

#endif
