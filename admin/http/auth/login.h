/* Authentication of API requests. Owner: the admin thread. */
#ifndef ADMIN_HTTP_AUTH_LOGIN_H
#define ADMIN_HTTP_AUTH_LOGIN_H

#include "admin/http/core/context.h"

void login_check(struct request *q);

#endif
