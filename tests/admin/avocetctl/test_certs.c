#include "admin/avocetctl/certs.h"

#include "base/mem.h"
#include "base/tls/channel_private.h"

#include <criterion/criterion.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static char dir[64];

static const char *const files[] = {"ca.crt",   "ca.key",     "node.crt",
                                    "node.key", "client.crt", "client.key"};
#define FILES (sizeof files / sizeof files[0])

static char *path_of(const char *name)
{
    return mem_printf("%s/made/%s", dir, name);
}

static void remove_file(const char *name)
{
    char *path = path_of(name);
    (void)unlink(path);
    mem_free(path);
}

static void setup(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/certs-test-XXXXXX");
    cr_assert_not_null(mkdtemp(dir));
}

static void teardown(void)
{
    for (size_t i = 0; i < FILES; i++) {
        remove_file(files[i]);
    }
    char *made = path_of("");
    (void)rmdir(made);
    (void)rmdir(dir);
    mem_free(made);
}

TestSuite(certs, .init = setup, .fini = teardown, .timeout = 60);

static int make(const char *name)
{
    char *made = path_of("");
    struct certs c = {.dir = made, .names = &name, .count = name != NULL};
    int rc = certs_make(&c);
    mem_free(made);
    return rc;
}

static struct stat stat_of(const char *name)
{
    struct stat st;
    char *path = path_of(name);
    cr_assert_eq(stat(path, &st), 0, "%s", path);
    mem_free(path);
    return st;
}

static X509 *load(const char *name)
{
    char *path = path_of(name);
    FILE *f = fopen(path, "re");
    cr_assert_not_null(f, "%s", path);
    X509 *cert = PEM_read_X509(f, NULL, NULL, NULL);
    cr_assert_not_null(cert);
    cr_assert_eq(fclose(f), 0);
    mem_free(path);
    return cert;
}

/* Does the authority vouch for it, for this purpose? */
static bool is_good_for(const char *name, int purpose)
{
    X509 *ca = load("ca.crt");
    X509 *cert = load(name);
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *ctx = X509_STORE_CTX_new();
    cr_assert_eq(X509_STORE_add_cert(store, ca), 1);
    cr_assert_eq(X509_STORE_CTX_init(ctx, store, cert, NULL), 1);
    cr_assert_eq(X509_STORE_CTX_set_purpose(ctx, purpose), 1);
    X509_STORE_CTX_set_flags(ctx, X509_V_FLAG_X509_STRICT);
    bool good = X509_verify_cert(ctx) == 1;
    X509_STORE_CTX_free(ctx);
    X509_STORE_free(store);
    X509_free(cert);
    X509_free(ca);
    return good;
}

Test(certs, each_is_signed_for_what_it_is_for)
{
    cr_assert_eq(make("mqtt.example.org"), 0);
    cr_assert(is_good_for("node.crt", X509_PURPOSE_SSL_SERVER));
    cr_assert(!is_good_for("node.crt", X509_PURPOSE_SSL_CLIENT));
    cr_assert(is_good_for("client.crt", X509_PURPOSE_SSL_CLIENT));
    cr_assert(!is_good_for("client.crt", X509_PURPOSE_SSL_SERVER));
    X509 *node = load("node.crt");
    cr_assert_eq(X509_check_host(node, "mqtt.example.org", 0, 0, NULL), 1);
    cr_assert_eq(X509_check_host(node, "localhost", 0, 0, NULL), 1);
    cr_assert_eq(X509_check_host(node, "example.org", 0, 0, NULL), 0);
    cr_assert_eq(X509_check_ip_asc(node, "127.0.0.1", 0), 1);
    X509_free(node);
}

Test(certs, keys_are_their_owners_only)
{
    cr_assert_eq(make("10.0.0.1"), 0);
    for (size_t i = 0; i < FILES; i++) {
        bool key = strstr(files[i], ".key") != NULL;
        cr_expect_eq(stat_of(files[i]).st_mode & (key ? 0777 : 0600), 0600,
                     "%s", files[i]);
    }
}

Test(certs, what_is_there_is_never_replaced)
{
    ino_t before[FILES];
    cr_assert_eq(make(NULL), 0);
    for (size_t i = 0; i < FILES; i++) {
        before[i] = stat_of(files[i]).st_ino;
    }
    cr_assert_eq(make("other.example.org"), 0);
    for (size_t i = 0; i < FILES; i++) {
        cr_expect_eq(stat_of(files[i]).st_ino, before[i], "%s", files[i]);
    }
    /* One file of a pair is enough. */
    remove_file("node.key");
    cr_assert_eq(make("other.example.org"), 0);
    cr_assert_eq(stat_of("node.crt").st_ino, before[2]);
}

Test(certs, what_was_moved_away_is_signed_anew)
{
    cr_assert_eq(make("old.example.org"), 0);
    remove_file("node.crt");
    remove_file("node.key");
    cr_assert_eq(make("new.example.org"), 0);
    cr_assert(is_good_for("node.crt", X509_PURPOSE_SSL_SERVER));
    X509 *node = load("node.crt");
    cr_assert_eq(X509_check_host(node, "new.example.org", 0, 0, NULL), 1);
    X509_free(node);
}

Test(certs, without_the_authoritys_key_nothing_is_made)
{
    cr_assert_eq(make(NULL), 0);
    remove_file("ca.key");
    remove_file("client.crt");
    remove_file("client.key");
    cr_assert_eq(make(NULL), 1);
    char *path = path_of("client.crt");
    cr_assert_neq(access(path, F_OK), 0);
    mem_free(path);
}

Test(certs, a_name_cannot_say_more_than_a_name)
{
    static const char *const wrong[] = {
        "", "a,IP:1.2.3.4", "a b", "a\nb", "*", "*.", "a/b", "1.2.3.4/8"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        cr_expect_eq(make(wrong[i]), 2, "'%s'", wrong[i]);
    }
}

/* ---- of a cluster */

Test(certs, each_node_is_named_and_may_connect_too)
{
    char *made = path_of("");
    const char *name = "mqtt.example.org";
    struct certs c = {.dir = made, .names = &name, .count = 1, .nodes = 2};
    cr_assert_eq(certs_make(&c), 0);
    static const char *const names[] = {"node1.crt", "node2.crt"};
    for (uint64_t i = 0; i < 2; i++) {
        cr_assert(is_good_for(names[i], X509_PURPOSE_SSL_SERVER));
        cr_assert(is_good_for(names[i], X509_PURPOSE_SSL_CLIENT));
        X509 *node = load(names[i]);
        cr_assert_eq(channel_certificate_nodes(node), UINT64_C(2) << i);
        cr_assert_eq(X509_check_host(node, name, 0, 0, NULL), 1);
        X509_free(node);
    }
    X509 *client = load("client.crt");
    cr_assert_eq(channel_certificate_nodes(client), 0);
    X509_free(client);
    static const char *const more[] = {"node1.crt", "node1.key", "node2.crt",
                                       "node2.key"};
    for (size_t i = 0; i < 4; i++) {
        remove_file(more[i]);
    }
    mem_free(made);
}
