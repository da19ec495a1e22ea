/* Reads a policy by keyword, so that no other module needs a list of the
 * keywords. Pure. */
#ifndef BROKER_MQTT_SHARE_FIELDS_H
#define BROKER_MQTT_SHARE_FIELDS_H

#include "broker/mqtt/share.h"

enum share_field_type {
    SHARE_FIELD_BOOL,
    SHARE_FIELD_NUMBER,
    SHARE_FIELD_STRING,
};

struct share_field {
    const char *keyword;
    enum share_field_type type;
    uint64_t number;     /* 0 or 1 for SHARE_FIELD_BOOL */
    struct bytes string; /* valid as long as the policy's strings are */
};

/* Reads the keyword at `index`, from 0. False after the last one. */
bool share_field_at(const struct share_policy *p, size_t index,
                    struct share_field *out);
/* False also for an unknown keyword. */
bool share_field_is_string(struct bytes keyword);

#endif
