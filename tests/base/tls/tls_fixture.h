/* Certificates of a cluster's nodes for one test, as avocetctl makes them. */
#ifndef TESTS_TLS_FIXTURE_H
#define TESTS_TLS_FIXTURE_H

#include "admin/avocetctl/certs.h"
#include "base/tls/channel.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

static char tls_dir[64];

static inline void tls_fixture_make(unsigned nodes)
{
    (void)snprintf(tls_dir, sizeof tls_dir, "/tmp/avocet-tls-XXXXXX");
    cr_assert_not_null(mkdtemp(tls_dir));
    struct certs c = {.dir = tls_dir, .nodes = nodes};
    cr_assert_eq(certs_make(&c), 0);
}

static inline int tls_fixture_unlink(const char *name, const struct stat *st,
                                     int type, struct FTW *at)
{
    return remove(name);
}

static inline void tls_fixture_remove(void)
{
    cr_assert_eq(nftw(tls_dir, tls_fixture_unlink, 8, FTW_DEPTH | FTW_PHYS), 0);
}

/* With the certificate `name` (e.g. "node1"), as node `self`. */
static inline int tls_fixture_open(struct channel_context **out,
                                   const char *name, uint64_t self, char *error)
{
    char cert[128];
    char key[128];
    char ca[128];
    (void)snprintf(cert, sizeof cert, "%s/%s.crt", tls_dir, name);
    (void)snprintf(key, sizeof key, "%s/%s.key", tls_dir, name);
    (void)snprintf(ca, sizeof ca, "%s/ca.crt", tls_dir);
    struct channel_options opt = {.certfile = cert,
                                  .keyfile = key,
                                  .cafile = ca,
                                  .self = self,
                                  .records_max = 100};
    return channel_context_open(out, &opt, error);
}

static inline struct channel_context *tls_fixture_context(unsigned node)
{
    struct channel_context *c = NULL;
    char name[16];
    char error[256] = "";
    (void)snprintf(name, sizeof name, "node%u", node);
    cr_assert_eq(tls_fixture_open(&c, name, node, error), 0, "%s", error);
    return c;
}

#endif
