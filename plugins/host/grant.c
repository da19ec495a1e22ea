/* What plugins give connections when they let them in. */
#include "plugins/host/private.h"

#include <string.h>

#define GRANT_MAX 32768u

struct avocet_text grant_of(const struct instance *i, struct avocet_text grant)
{
    const char *name = i->load.plugin.name;
    size_t before = strlen(name) + 1;
    if (grant.size <= before || memcmp(grant.data, name, before) != 0) {
        return (struct avocet_text){.data = ""};
    }
    return (struct avocet_text){.data = grant.data + before,
                                .size = grant.size - before};
}

bool grant_take(struct request *r, const struct instance *i,
                const struct avocet_result *result)
{
    if (result->struct_size <
        offsetof(struct avocet_result, valid_s) + sizeof(result->valid_s)) {
        return true; /* a plugin that knows no grants */
    }
    if (result->grant.size > GRANT_MAX) {
        return false;
    }
    buf_clear(&r->given);
    r->valid_s = result->valid_s;
    if (result->grant.size > 0) {
        const char *name = i->load.plugin.name;
        buf_add(&r->given, name, strlen(name) + 1);
        buf_add(&r->given, result->grant.data, result->grant.size);
    }
    return true;
}
