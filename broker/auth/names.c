/* Which listeners check user names, and what a name is worth on the others. */
#include "broker/auth/internal.h"

static bool proves_names(const struct listener_options *l)
{
    return l->tls.identity != TLS_IDENTITY_NONE || l->proxy_identity;
}

/* NULL also for the bridges' private listener. */
static const struct listener_options *client_listener(const struct access *a,
                                                      unsigned listener)
{
    const struct listener_options *l = access_listener_of(a, listener);
    return l != NULL && !host_realm_is_bridge(a->host, l->policy.realm) ? l
                                                                        : NULL;
}

static enum session_names assess(const struct access *a, unsigned realm)
{
    if (host_asks(a->host, realm, HOST_AUTHENTICATE)) {
        return SESSION_NAMES_CHECKED;
    }
    enum session_names names = SESSION_NAMES_LABELS;
    for (unsigned i = 0; i < a->listener_count; i++) {
        const struct listener_options *l = client_listener(a, i);
        if (l == NULL ||
            !(proves_names(l) || host_has_logins(a->host, l->policy.realm))) {
            continue;
        }
        if (host_shares_rules(a->host, realm, l->policy.realm)) {
            return SESSION_NAMES_IGNORED;
        }
        names = SESSION_NAMES_UNCHECKED;
    }
    return names;
}

void access_assess_names(struct access *a)
{
    for (unsigned i = 0; i < a->listener_count; i++) {
        const struct listener_options *l = access_listener_of(a, i);
        a->names[i] =
            l != NULL ? assess(a, l->policy.realm) : SESSION_NAMES_UNCHECKED;
    }
}

bool access_has_other_logins(const struct access *a)
{
    for (unsigned i = 0; i < a->listener_count; i++) {
        const struct listener_options *l = client_listener(a, i);
        if (l != NULL && (proves_names(l) ||
                          host_has_other_users(a->host, l->policy.realm))) {
            return true;
        }
    }
    return false;
}

static enum session_names names(void *ctx, unsigned listener)
{
    const struct access *a = ctx;
    return listener < a->listener_count ? a->names[listener]
                                        : SESSION_NAMES_UNCHECKED;
}

void access_bind_names(struct session_access *table)
{
    table->names = names;
}
