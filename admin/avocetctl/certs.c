#include "admin/avocetctl/certs.h"

#include "base/bytes.h"
#include "base/mem.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DONE = 0, FAILED = 1, USAGE = 2 };

#define AUTHORITY_DAYS 3650
#define DAYS           825 /* longer ones some clients refuse */
#define RENEWAL_DAYS   90
#define HOST_MAX       256

/* A certificate with its key. */
struct pair {
    const char *name; /* of the files, before .crt and .key */
    const char *subject;
    int days;
    X509 *cert;
    EVP_PKEY *key;
};

static void pair_close(struct pair *p)
{
    X509_free(p->cert);
    EVP_PKEY_free(p->key);
}

static char *path_of(const char *dir, const struct pair *p, const char *end)
{
    return mem_printf("%s/%s.%s", dir, p->name, end);
}

/* ---- names */

static bool is_address(const char *name)
{
    unsigned char address[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, name, address) == 1 ||
           inet_pton(AF_INET6, name, address) == 1;
}

static bool is_host(const char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz"
                                  "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.";
    const char *rest = strncmp(name, "*.", 2) == 0 ? name + 2 : name;
    return rest[0] != '\0' && rest[strspn(rest, letters)] == '\0' &&
           strlen(name) < HOST_MAX;
}

bool certs_name_is_valid(const char *name)
{
    return is_address(name) || is_host(name);
}

/* The first of the names for which the certificate is not valid, or NULL. */
static const char *missing_name(const struct certs *c, X509 *cert)
{
    for (size_t i = 0; i < c->count; i++) {
        const char *name = c->names[i];
        if ((is_address(name) ? X509_check_ip_asc(cert, name, 0)
                              : X509_check_host(cert, name, 0, 0, NULL)) != 1) {
            return name;
        }
    }
    return NULL;
}

/* What a node is known by to the others, see base/tls/channel.h. */
#define NODE_URI "URI:avocet:node:"

/* "DNS:a,IP:b": the names, and those by which the node's own machine knows it.
 * The caller frees it; NULL after a sentence when a name is none. */
static char *alternative_names(const struct certs *c)
{
    char host[HOST_MAX] = {0};
    struct buf out = {0};
    buf_add_str(&out, "DNS:localhost,IP:127.0.0.1,IP:::1");
    for (size_t i = 0; i < c->count; i++) {
        bool address = is_address(c->names[i]);
        if (!address && !is_host(c->names[i])) {
            fprintf(stderr,
                    "avocetctl: '%s' is not a valid host name or IP address\n",
                    c->names[i]);
            buf_close(&out);
            return NULL;
        }
        buf_printf(&out, ",%s:%s", address ? "IP" : "DNS", c->names[i]);
    }
    if (c->count == 0 && gethostname(host, sizeof host - 1) == 0 &&
        is_host(host)) {
        buf_printf(&out, ",DNS:%s", host);
    }
    buf_add_u8(&out, 0);
    return (char *)out.data;
}

/* ---- certificates */

static bool add(X509 *cert, X509 *issuer, int kind, const char *value)
{
    X509V3_CTX ctx;
    X509V3_set_ctx_nodb(&ctx);
    X509V3_set_ctx(&ctx, issuer, cert, NULL, NULL, 0);
    X509_EXTENSION *e = X509V3_EXT_conf_nid(NULL, &ctx, kind, value);
    bool added = e != NULL && X509_add_ext(cert, e, -1) == 1;
    X509_EXTENSION_free(e);
    return added;
}

/* A number that no other certificate has: 127 random bits. */
static bool set_serial(X509 *cert)
{
    unsigned char random[16];
    if (RAND_bytes(random, sizeof random) != 1) {
        return false;
    }
    random[0] = (unsigned char)((random[0] & 0x7F) | 0x40);
    BIGNUM *n = BN_bin2bn(random, sizeof random, NULL);
    bool set =
        n != NULL && BN_to_ASN1_INTEGER(n, X509_get_serialNumber(cert)) != NULL;
    BN_free(n);
    return set;
}

static bool set_subject(X509 *cert, const char *subject)
{
    X509_NAME *name = X509_NAME_new();
    bool set = name != NULL &&
               X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8,
                                          (const unsigned char *)subject, -1,
                                          -1, 0) == 1 &&
               X509_set_subject_name(cert, name) == 1;
    X509_NAME_free(name);
    return set;
}

/* All but what it is for, and the signature. */
static bool begin(struct pair *p, const struct pair *issuer)
{
    p->key = EVP_EC_gen("P-256");
    p->cert = X509_new();
    if (p->key == NULL || p->cert == NULL) {
        return false;
    }
    X509 *cert = p->cert;
    X509 *by = issuer->cert;
    /* Valid from an hour ago: clocks differ. */
    return X509_set_version(cert, X509_VERSION_3) == 1 && set_serial(cert) &&
           X509_gmtime_adj(X509_getm_notBefore(cert), -3600) != NULL &&
           X509_time_adj_ex(X509_getm_notAfter(cert), p->days, 0, NULL) !=
               NULL &&
           set_subject(cert, p->subject) &&
           X509_set_issuer_name(cert, X509_get_subject_name(by)) == 1 &&
           X509_set_pubkey(cert, p->key) == 1 &&
           add(cert, by, NID_subject_key_identifier, "hash") &&
           add(cert, by, NID_authority_key_identifier, "keyid:always");
}

static bool sign(struct pair *p, const struct pair *issuer)
{
    return X509_sign(p->cert, issuer->key, EVP_sha256()) > 0;
}

static bool issue_authority(struct pair *ca)
{
    return begin(ca, ca) &&
           add(ca->cert, ca->cert, NID_basic_constraints, "critical,CA:TRUE") &&
           add(ca->cert, ca->cert, NID_key_usage,
               "critical,keyCertSign,cRLSign") &&
           sign(ca, ca);
}

static const char *usage_of(const char *names)
{
    if (names == NULL) {
        return "clientAuth";
    }
    return strstr(names, NODE_URI) != NULL ? "serverAuth,clientAuth"
                                           : "serverAuth";
}

/* `names` NULL: a client's. Nodes connect to one another, so that theirs are
 * good for either side. */
static bool issue(struct pair *p, const struct pair *ca, const char *names)
{
    return begin(p, ca) &&
           add(p->cert, ca->cert, NID_basic_constraints, "critical,CA:FALSE") &&
           add(p->cert, ca->cert, NID_key_usage, "critical,digitalSignature") &&
           add(p->cert, ca->cert, NID_ext_key_usage, usage_of(names)) &&
           (names == NULL ||
            add(p->cert, ca->cert, NID_subject_alt_name, names)) &&
           sign(p, ca);
}

/* ---- files */

static int complain(const char *path, const char *what)
{
    fprintf(stderr, "avocetctl: %s %s: %s\n", what, path, strerror(errno));
    return FAILED;
}

/* A new file, or none. */
static int write_pem(const char *path, const struct pair *p, bool key)
{
    int fd =
        open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, key ? 0600 : 0644);
    if (fd < 0) {
        return complain(path, "cannot create");
    }
    FILE *f = fdopen(fd, "w");
    if (f == NULL) {
        (void)close(fd); /* nothing was written to it */
        (void)unlink(path);
        return complain(path, "cannot write");
    }
    int written =
        key ? PEM_write_PKCS8PrivateKey(f, p->key, NULL, NULL, 0, NULL, NULL)
            : PEM_write_X509(f, p->cert);
    bool synced = fflush(f) == 0 && fsync(fd) == 0;
    if (fclose(f) != 0 || !synced || written != 1) {
        int rc = complain(path, "cannot write");
        (void)unlink(path);
        return rc;
    }
    return DONE;
}

/* Both files of the pair, or none. */
static int store(const char *dir, const struct pair *p)
{
    char *key = path_of(dir, p, "key");
    char *cert = path_of(dir, p, "crt");
    int rc = write_pem(key, p, true);
    if (rc == DONE) {
        rc = write_pem(cert, p, false);
        if (rc != DONE) {
            (void)unlink(key);
        }
    }
    if (rc == DONE) {
        printf("created %s and %s, valid for %d days\n", cert, key, p->days);
    }
    mem_free(key);
    mem_free(cert);
    return rc;
}

/* Reads what there is of the pair. True if its two halves belong together. */
static bool load(const char *dir, struct pair *p)
{
    char *key = path_of(dir, p, "key");
    char *cert = path_of(dir, p, "crt");
    FILE *f = fopen(cert, "re");
    p->cert = f == NULL ? NULL : PEM_read_X509(f, NULL, NULL, NULL);
    if (f != NULL) {
        (void)fclose(f); /* read only */
    }
    f = fopen(key, "re");
    p->key = f == NULL ? NULL : PEM_read_PrivateKey(f, NULL, NULL, NULL);
    if (f != NULL) {
        (void)fclose(f); /* read only */
    }
    mem_free(key);
    mem_free(cert);
    return p->cert != NULL && p->key != NULL &&
           X509_check_private_key(p->cert, p->key) == 1;
}

static int load_authority(const char *dir, struct pair *ca)
{
    if (load(dir, ca)) {
        return DONE;
    }
    fprintf(stderr,
            "avocetctl: cannot sign: %s/ca.crt and %s/ca.key must contain the "
            "CA certificate and its private key\n",
            dir, dir);
    return FAILED;
}

static bool has_file(const char *dir, const char *name)
{
    char *path = mem_printf("%s/%s", dir, name);
    bool found = access(path, F_OK) == 0;
    mem_free(path);
    return found;
}

/* Either file counts: what is there is never replaced. */
static bool is_there(const char *dir, const struct pair *p)
{
    struct stat st;
    char *key = path_of(dir, p, "key");
    char *cert = path_of(dir, p, "crt");
    bool there = lstat(key, &st) == 0 || lstat(cert, &st) == 0;
    mem_free(key);
    mem_free(cert);
    return there;
}

/* ---- the command */

static int finish(const char *dir, const struct pair *p, bool issued)
{
    if (!issued) {
        fprintf(stderr, "avocetctl: cannot create the %s certificate\n",
                p->name);
        return FAILED;
    }
    return store(dir, p);
}

static int make_signed(const char *dir, struct pair *p, const struct pair *ca,
                       const char *names)
{
    if (is_there(dir, p)) {
        printf("kept the existing %s/%s.*\n", dir, p->name);
        return DONE;
    }
    return finish(dir, p, issue(p, ca, names));
}

/* Node `id` of a cluster; 0: the one certificate of all. */
static int make_node(const struct certs *c, const struct pair *ca,
                     const char *names, unsigned id)
{
    char name[16] = "node";
    char subject[32] = "avocet";
    char *all = NULL;
    if (id != 0) {
        (void)snprintf(name, sizeof name, "node%u", id);
        (void)snprintf(subject, sizeof subject, "avocet node %u", id);
        all = mem_printf("%s," NODE_URI "%u", names, id);
    }
    struct pair node = {name, subject, DAYS, NULL, NULL};
    int rc = make_signed(c->dir, &node, ca, all != NULL ? all : names);
    if (rc == DONE && node.cert == NULL && load(c->dir, &node) &&
        missing_name(c, node.cert) != NULL) {
        fprintf(stderr,
                "avocetctl: warning: %s/%s.crt is not valid for %s; move %s.* "
                "away and repeat this command\n",
                c->dir, name, missing_name(c, node.cert), name);
    }
    pair_close(&node);
    mem_free(all);
    return rc;
}

static int open_authority(const char *dir, struct pair *ca)
{
    if (mkdir(dir, 0755) != 0 && errno != EEXIST) {
        return complain(dir, "cannot create");
    }
    return is_there(dir, ca) ? load_authority(dir, ca)
                             : finish(dir, ca, issue_authority(ca));
}

/* Such a node has a certificate for both sides, but not the CA's key. */
static bool is_cluster_node(const char *dir)
{
    struct pair node = {.name = "node"};
    bool is = has_file(dir, "ca.crt") && !has_file(dir, "ca.key") &&
              load(dir, &node) &&
              (X509_get_extended_key_usage(node.cert) & XKU_SSL_CLIENT) != 0;
    pair_close(&node);
    return is;
}

static int check_installed(const struct certs *c)
{
    struct pair node = {.name = "node"};
    const char *missing =
        load(c->dir, &node) ? missing_name(c, node.cert) : "node.key";
    pair_close(&node);
    if (missing == NULL) {
        printf("kept the existing %s/node.*, which listeners can use; without "
               "ca.key, no further certificate is created\n",
               c->dir);
        return DONE;
    }
    fprintf(stderr,
            "avocetctl: %s/node.crt is not valid for %s, and ca.key is not "
            "here. Repeat 'avocetctl cluster init' or 'avocetctl certs' with "
            "--name where the CA was created, and install the result here\n",
            c->dir, missing);
    return FAILED;
}

int certs_update_node(const struct certs *c, unsigned id)
{
    char name[16];
    (void)snprintf(name, sizeof name, "node%u", id);
    struct pair old = {.name = name};
    time_t renewal = time(NULL) + (time_t)RENEWAL_DAYS * 86400;
    bool usable =
        has_file(c->dir, "ca.crt") && load(c->dir, &old) &&
        missing_name(c, old.cert) == NULL &&
        ASN1_TIME_cmp_time_t(X509_get0_notAfter(old.cert), renewal) > 0;
    pair_close(&old);
    if (usable) {
        return DONE;
    }
    struct pair ca = {"ca", "Avocet authority", AUTHORITY_DAYS, NULL, NULL};
    char *names = alternative_names(c);
    int rc = names != NULL ? open_authority(c->dir, &ca) : USAGE;
    for (int i = 0; rc == DONE && i < 2; i++) {
        char *path = path_of(c->dir, &old, i == 0 ? "crt" : "key");
        if (unlink(path) != 0 && errno != ENOENT) {
            rc = complain(path, "cannot replace");
        }
        mem_free(path);
    }
    rc = rc != DONE ? rc : make_node(c, &ca, names, id);
    mem_free(names);
    pair_close(&ca);
    return rc;
}

int certs_make(const struct certs *c)
{
    struct pair ca = {"ca", "Avocet authority", AUTHORITY_DAYS, NULL, NULL};
    struct pair client = {"client", "client", DAYS, NULL, NULL};
    char *names = alternative_names(c);
    if (names == NULL) {
        return USAGE;
    }
    if (c->nodes == 0 && is_cluster_node(c->dir)) {
        mem_free(names);
        return check_installed(c);
    }
    int rc = open_authority(c->dir, &ca);
    if (rc == DONE && c->nodes == 0) {
        rc = make_node(c, &ca, names, 0);
    }
    for (unsigned id = 1; rc == DONE && id <= c->nodes; id++) {
        rc = make_node(c, &ca, names, id);
    }
    if (rc == DONE) {
        rc = make_signed(c->dir, &client, &ca, NULL);
    }
    mem_free(names);
    pair_close(&ca);
    pair_close(&client);
    return rc;
}
