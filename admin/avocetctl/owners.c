#include "admin/avocetctl/owners.h"

#include "base/mem.h"

#include <stdbool.h>
#include <string.h>

#define MQTT_PREFIX "mqtt:"

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_api_owner(const char *owner)
{
    return starts_with(owner, "key:") || starts_with(owner, "user:");
}

char *owner_of_record(const json_t *record)
{
    const char *owner = json_string_value(json_object_get(record, "owner"));
    owner = owner != NULL ? owner : "";
    return mem_printf("%s%s", is_api_owner(owner) ? "" : MQTT_PREFIX, owner);
}

const char *owner_in_history(const char *option)
{
    if (starts_with(option, MQTT_PREFIX)) {
        return option + strlen(MQTT_PREFIX);
    }
    return is_api_owner(option) ? option : NULL;
}
