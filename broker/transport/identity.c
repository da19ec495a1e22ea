#include "broker/transport/identity.h"

#include "broker/mqtt/topic.h"

#define IDENTITY_MAX 65535u /* of a user name [MQTT-1.5.4] */

bool identity_usable(struct bytes name)
{
    if (name.len == 0 || name.len > IDENTITY_MAX || !utf8_valid(name)) {
        return false;
    }
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.p[i];
        if (c < 0x20 || c == 0x7F || c == '+' || c == '#') {
            return false;
        }
    }
    return true;
}
