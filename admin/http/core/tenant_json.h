/* A tenant as the API and avocetctl name its fields. Pure. */
#ifndef ADMIN_HTTP_CORE_TENANT_JSON_H
#define ADMIN_HTTP_CORE_TENANT_JSON_H

#include "broker/state/model/tenants.h"

#include <jansson.h>

struct login_kind {
    const char *field;  /* the list that has such members */
    const char *prefix; /* of the owner's name; empty for MQTT users */
    const char *noun;
};
#define LOGIN_KINDS 3U
extern const struct login_kind login_kinds[LOGIN_KINDS];
extern const char *const tenant_limit_fields[TENANT_LIMITS];

/* Such as `API key "shop"`, for a message. The caller frees it. */
char *login_describe(struct delayed_owner login);
json_t *tenant_json(const struct tenant *t);

#endif
