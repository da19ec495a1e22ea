/* The logins of a password file across a reload. */
#include "plugins/api/shipped.h"
#include "plugins/host/private.h"

#include <assert.h>

static bool is_password_file(const struct instance *i)
{
    return i->load.plugin.open == passwd_plugin.open;
}

/* It refuses the users that it does not know, so no later one is asked. */
static struct instance *first_file(const struct host *h, unsigned realm)
{
    assert(realm < h->realm_count);
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        if (is_password_file(&h->realms[realm].v[n])) {
            return &h->realms[realm].v[n];
        }
    }
    return NULL;
}

void host_succeed(struct host *h, unsigned realm, const struct host *previous,
                  unsigned previous_realm)
{
    const struct instance *before = first_file(previous, previous_realm);
    struct instance *file = first_file(h, realm);
    if (before != NULL && file != NULL) {
        passwd_succeed(file->state, before->state);
    }
}

bool host_revokes(const struct host *h, unsigned realm,
                  const struct avocet_client *client)
{
    assert(realm < h->realm_count);
    bool revokes = false;
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        const struct instance *i = &h->realms[realm].v[n];
        if (!is_password_file(i)) {
            continue;
        }
        struct avocet_client own = *client;
        own.grant = grant_of(i, client->grant);
        if (own.grant.size == 0 || !passwd_revokes(i->state, &own)) {
            return false;
        }
        revokes = true;
    }
    return revokes;
}
