/* Compares the sources of logins and rules that the realms have. */
#include "plugins/api/delivery_rules.h"
#include "plugins/api/shipped.h"
#include "plugins/host/private.h"

#include <assert.h>
#include <string.h>

static bool checks_logins(const struct avocet_plugin *p)
{
    return p->authenticate != NULL || p->exchange_start != NULL;
}

bool host_has_logins(const struct host *h, unsigned realm)
{
    assert(realm < h->realm_count);
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        if (checks_logins(&h->realms[realm].v[n].load.plugin)) {
            return true;
        }
    }
    return false;
}

bool host_has_other_users(const struct host *h, unsigned realm)
{
    assert(realm < h->realm_count);
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        const struct instance *i = &h->realms[realm].v[n];
        const struct avocet_plugin *p = &i->load.plugin;
        if (checks_logins(p) && p->open != database_plugin.open &&
            !(p->open == passwd_plugin.open && passwd_is_unused(i->state))) {
            return true;
        }
    }
    return false;
}

static bool has_option(const struct instance *i, const struct avocet_option *o)
{
    for (size_t n = 0; n < i->option_count; n++) {
        if (strcmp(i->options[n].name, o->name) == 0 &&
            strcmp(i->options[n].value, o->value) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_rules_of(const struct instance *i, const struct instance *of)
{
    bool same = of->load.plugin.authorise != NULL &&
                i->load.plugin.authorise == of->load.plugin.authorise;
    for (size_t n = 0; same && n < of->option_count; n++) {
        same = has_option(i, &of->options[n]);
    }
    return same;
}

bool host_shares_rules(const struct host *h, unsigned realm, unsigned other)
{
    assert(realm < h->realm_count && other < h->realm_count);
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        for (size_t k = 0; k < h->realms[other].count; k++) {
            if (has_rules_of(&h->realms[other].v[k], &h->realms[realm].v[n])) {
                return true;
            }
        }
    }
    return false;
}

bool host_may_overrule_later(const struct host *h, unsigned realm)
{
    assert(realm < h->realm_count);
    bool has_waited = false;
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        const struct avocet_plugin *p = &h->realms[realm].v[n].load.plugin;
        if (p->authorise == NULL) {
            continue;
        }
        if (has_waited && (p->flags & DELIVERY_RULES_PLUGIN_FLAG) != 0) {
            return true;
        }
        has_waited |= (p->flags & AVOCET_PLUGIN_AUTHORISES_LATER) != 0;
    }
    return false;
}
