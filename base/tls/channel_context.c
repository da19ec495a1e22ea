#include "base/tls/channel_private.h"

#include "base/bytes.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/tls/certificate.h"

#include <assert.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

#define NODE_URI  "avocet:node:"
#define NODE_MAX  63u
#define NODE_TEXT 2u /* digits of its number */

/* The cheapest first; all of them are good. */
#define SUITES                                                                 \
    "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:"                           \
    "TLS_CHACHA20_POLY1305_SHA256"

/* One read of the socket brings so much. */
#define READ_SIZE ((size_t)64 << 10)

#define CHAIN_DEPTH_MAX 5
#define CHAIN_BYTES_MAX                                                        \
    (16 * 1024) /* a new socket takes it without waiting                       \
                 */

/* RFC 8446 5.5: 2^24.5 full records under one key of AES-GCM. */
#define RECORDS_MAX (UINT64_C(1) << 23)

/* ---- who a certificate is about */

/* 0: none. */
static uint64_t node_of_uri(const ASN1_IA5STRING *uri)
{
    const char *text = (const char *)ASN1_STRING_get0_data(uri);
    size_t len = (size_t)ASN1_STRING_length(uri);
    size_t prefix = strlen(NODE_URI);
    uint64_t node = 0;
    if (len <= prefix || len > prefix + NODE_TEXT ||
        memcmp(text, NODE_URI, prefix) != 0) {
        return 0;
    }
    for (size_t i = prefix; i < len; i++) {
        if (text[i] < '0' || text[i] > '9') {
            return 0;
        }
        node = node * 10 + (uint64_t)(text[i] - '0');
    }
    return node <= NODE_MAX ? node : 0;
}

uint64_t channel_certificate_nodes(const X509 *cert)
{
    uint64_t nodes = 0;
    GENERAL_NAMES *names =
        X509_get_ext_d2i(cert, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type == GEN_URI) {
            nodes |= UINT64_C(1)
                     << node_of_uri(name->d.uniformResourceIdentifier);
        }
    }
    GENERAL_NAMES_free(names);
    return nodes & ~UINT64_C(1);
}

/* ---- the own certificate: what the others would refuse is said here */

static int check_name(const struct channel_options *opt, const X509 *cert,
                      char *error)
{
    uint64_t named = channel_certificate_nodes(cert);
    if ((named >> opt->self & 1) != 0) {
        return 0;
    }
    (void)snprintf(
        error, CERTIFICATE_ERROR_SIZE,
        "cluster_certfile %s %s: node %llu needs a certificate with the URI "
        "%s%llu as a subject alternative name (create one with avocetctl certs "
        "--nodes)",
        opt->certfile, named == 0 ? "names no node" : "is for another node",
        (unsigned long long)opt->self, NODE_URI, (unsigned long long)opt->self);
    return ERR_INVALID;
}

/* NULL, or what a peer would have against it. Out of date it may be: that shows
 * in the log, and a clock can be wrong. */
static const char *objection(SSL_CTX *ctx, X509 *cert, int purpose)
{
    STACK_OF(X509) *between = NULL;
    (void)SSL_CTX_get0_chain_certs(ctx, &between);
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    if (check == NULL ||
        X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(ctx), cert,
                            between) != 1 ||
        X509_STORE_CTX_set_purpose(check, purpose) != 1) {
        fatal("tls", "cannot verify a certificate");
    }
    X509_STORE_CTX_set_flags(check, X509_V_FLAG_NO_CHECK_TIME);
    const char *why =
        X509_verify_cert(check) == 1
            ? NULL
            : X509_verify_cert_error_string(X509_STORE_CTX_get_error(check));
    X509_STORE_CTX_free(check);
    return why;
}

static int check_chain(SSL_CTX *ctx, const struct channel_options *opt,
                       X509 *cert, char *error)
{
    const char *why = objection(ctx, cert, X509_PURPOSE_SSL_SERVER);
    why = why != NULL ? why : objection(ctx, cert, X509_PURPOSE_SSL_CLIENT);
    if (why == NULL) {
        return 0;
    }
    (void)snprintf(error, CERTIFICATE_ERROR_SIZE,
                   "cluster_certfile %s would be refused by nodes with the "
                   "cluster_cafile %s: %s",
                   opt->certfile, opt->cafile, why);
    return ERR_INVALID;
}

/* ---- where records are written to */

static int output_create(BIO *bio)
{
    BIO_set_init(bio, 1);
    return 1;
}

static int output_write(BIO *bio, const char *from, size_t size, size_t *n)
{
    buf_add(BIO_get_data(bio), from, size);
    *n = size;
    return 1;
}

static long output_control(BIO *bio, int command, long n, void *p)
{
    return command == BIO_CTRL_FLUSH; /* nothing else is asked for */
}

static BIO_METHOD *output_method(void)
{
    BIO_METHOD *m = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "channel output");
    if (m == NULL || BIO_meth_set_create(m, output_create) != 1 ||
        BIO_meth_set_write_ex(m, output_write) != 1 ||
        BIO_meth_set_ctrl(m, output_control) != 1) {
        fatal("tls", "cannot create a TLS context");
    }
    return m;
}

/* ---- making it */

static void set_policy(SSL_CTX *ctx)
{
    (void)SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION);
    (void)SSL_CTX_set_options(ctx,
                              SSL_OP_NO_TICKET | SSL_OP_IGNORE_UNEXPECTED_EOF);
    (void)SSL_CTX_set_num_tickets(ctx, 0); /* every link proves itself anew */
    (void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    (void)SSL_CTX_set_read_ahead(ctx, 1);
    SSL_CTX_set_default_read_buffer_len(ctx, READ_SIZE);
    (void)SSL_CTX_set_max_cert_list(ctx, CHAIN_BYTES_MAX);
    SSL_CTX_set_verify_depth(ctx, CHAIN_DEPTH_MAX);
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                       NULL);
}

static int load(SSL_CTX *ctx, const struct channel_options *opt, char *error)
{
    struct certificate_file cert = {"cluster_certfile", opt->certfile};
    struct certificate_file key = {"cluster_keyfile", opt->keyfile};
    struct certificate_file authority = {"cluster_cafile", opt->cafile};
    int rc = certificate_load(ctx, &cert, &key, error);
    if (rc == 0) {
        rc = certificate_trust(ctx, &authority, error);
    }
    if (rc == 0) {
        rc = check_name(opt, SSL_CTX_get0_certificate(ctx), error);
    }
    return rc != 0
               ? rc
               : check_chain(ctx, opt, SSL_CTX_get0_certificate(ctx), error);
}

int channel_context_open(struct channel_context **out,
                         const struct channel_options *opt, char *error)
{
    assert(opt->self > 0 && opt->self <= NODE_MAX);
    ERR_clear_error();
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    if (ctx == NULL || SSL_CTX_set_ciphersuites(ctx, SUITES) != 1) {
        fatal("tls", "cannot create a TLS context");
    }
    set_policy(ctx);
    int rc = load(ctx, opt, error);
    ERR_clear_error();
    if (rc != 0) {
        SSL_CTX_free(ctx);
        return rc;
    }
    struct channel_context *c = mem_zalloc(1, sizeof *c);
    atomic_init(&c->refs, 1);
    c->ssl = ctx;
    c->output = output_method();
    c->records_max = opt->records_max != 0 ? opt->records_max : RECORDS_MAX;
    *out = c;
    return 0;
}

struct channel_context *channel_context_ref(struct channel_context *c)
{
    if (c != NULL) {
        atomic_fetch_add_explicit(&c->refs, 1, memory_order_relaxed);
    }
    return c;
}

void channel_context_unref(struct channel_context *c)
{
    if (c != NULL &&
        atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) == 1) {
        SSL_CTX_free(c->ssl);
        BIO_meth_free(c->output);
        mem_free(c);
    }
}
