/* A client may send a JSON Web Token as its user name, which then becomes its
 * client id under use_username_as_clientid. Pure. */
#ifndef BROKER_MQTT_SECRET_NAME_H
#define BROKER_MQTT_SECRET_NAME_H

#include "base/bytes.h"

#include <string.h>

/* Returns the name, or a placeholder if it may be a token. Use it wherever a
 * name from CONNECT is shown before a plugin could replace it. */
static inline struct bytes secret_name_hide(struct bytes name)
{
    /* In Base64: a brace, and then a quotation mark or white space. */
    static const char starts[][4] = {"eyJ", "eyI", "eyA", "ewo", "ew0", "ewk"};
    for (size_t i = 0; name.len > 3 && i < sizeof starts / sizeof *starts;
         i++) {
        if (memcmp(name.p, starts[i], 3) == 0 &&
            memchr(name.p, '.', name.len) != memrchr(name.p, '.', name.len)) {
            return bytes_str("(token)");
        }
    }
    return name;
}

#endif
