/* The logins of a password file or PSK file across a reload. */
#include "base/mem.h"
#include "plugins/api/shipped.h"
#include "plugins/host/private.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* A PSK login is its key's stamp in hexadecimal, and then its identity. */
#define STAMP_DIGITS 16U

static bool is_psk_file(const struct instance *i)
{
    return i->load.plugin.open == psk_plugin.open;
}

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
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        if (is_psk_file(&h->realms[realm].v[n])) {
            psk_report_doubt(h->realms[realm].v[n].state);
        }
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

char *host_psk_login(const struct host *h, unsigned realm, const char *identity)
{
    assert(realm < h->realm_count);
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        const struct instance *i = &h->realms[realm].v[n];
        uint64_t stamp = 0;
        if (is_psk_file(i) && psk_stamp(i->state, identity, &stamp)) {
            size_t size = STAMP_DIGITS + strlen(identity) + 1;
            char *login = mem_alloc(size);
            (void)snprintf(login, size, "%016" PRIx64 "%s", stamp, identity);
            return login;
        }
    }
    return NULL;
}

bool host_psk_revokes(const struct host *h, unsigned realm, const char *login)
{
    assert(realm < h->realm_count && strlen(login) >= STAMP_DIGITS);
    bool has_file = false;
    for (size_t n = 0; n < h->realms[realm].count; n++) {
        const struct instance *i = &h->realms[realm].v[n];
        if (is_psk_file(i) && psk_is_in_doubt(i->state)) {
            return false;
        }
        has_file = has_file || is_psk_file(i);
    }
    char *current = host_psk_login(h, realm, login + STAMP_DIGITS);
    bool is_same = current != NULL && strcmp(current, login) == 0;
    mem_free(current);
    return has_file && !is_same;
}
