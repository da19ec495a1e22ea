/* The name of a tenant, as a group, a sink or a stream refers to it. Pure. */
#ifndef BROKER_MQTT_TENANT_NAME_H
#define BROKER_MQTT_TENANT_NAME_H

#include "base/bytes.h"

#define TENANT_NAME_MAX  64U /* bytes */
#define TENANT_NAME_HINT "use up to 64 letters, digits, '-', '_', '.' or '@'"

/* The empty name is valid, and means no tenant. */
static inline bool tenant_name_valid(struct bytes name)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyz"
                                  "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@";
    bool valid = name.len <= TENANT_NAME_MAX;
    for (size_t i = 0; valid && i < name.len; i++) {
        valid = memchr(allowed, name.p[i], sizeof allowed - 1) != NULL;
    }
    return valid;
}

#endif
