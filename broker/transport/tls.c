#include "broker/transport/tls_private.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <openssl/err.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#define PSK_IDENTITY_MAX 256u
#define PSK_KEY_MAX      512u
#define CHAIN_DEPTH_MAX  10
#define CHAIN_BYTES_MAX  (32 * 1024)

/* Fewer than the default of two: it is sent with every handshake. */
#define TICKETS 1

/* ---- pre-shared keys */

static const struct tls_context *context_of(const SSL *ssl)
{
    return SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
}

static size_t find_key(const struct tls_context *c, const char *identity,
                       uint8_t *key, size_t size)
{
    size_t n =
        c->psk.key(c->psk.ctx, c->listener, c->hint, identity, key, size);
    assert(n <= size);
    return n;
}

/* TLS 1.2. */
static unsigned on_psk(SSL *ssl, const char *identity, unsigned char *key,
                       unsigned size)
{
    if (SSL_version(ssl) >= TLS1_3_VERSION || identity == NULL) {
        return 0;
    }
    return (unsigned)find_key(context_of(ssl), identity, key, size);
}

/* A key as the session that OpenSSL takes it for; RFC 8446 4.2.11: SHA-256 goes
 * with it unless agreed otherwise. NULL: it cannot be. */
static SSL_SESSION *session_of_key(SSL *ssl, const char *identity,
                                   const uint8_t *key, size_t size)
{
    static const unsigned char aes_128_gcm_sha256[] = {0x13, 0x01};
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, aes_128_gcm_sha256);
    SSL_SESSION *s = SSL_SESSION_new();
    if (s == NULL || cipher == NULL ||
        SSL_SESSION_set1_master_key(s, key, size) != 1 ||
        SSL_SESSION_set_cipher(s, cipher) != 1 ||
        SSL_SESSION_set_protocol_version(s, TLS1_3_VERSION) != 1 ||
        SSL_SESSION_set1_ticket_appdata(s, identity, strlen(identity)) != 1) {
        SSL_SESSION_free(s);
        return NULL;
    }
    return s;
}

/* TLS 1.3; 0: end the handshake, 1 without a session: there is no such key. */
static int on_psk_session(SSL *ssl, const unsigned char *identity, size_t len,
                          SSL_SESSION **out)
{
    *out = NULL;
    if (len == 0 || len > PSK_IDENTITY_MAX ||
        memchr(identity, '\0', len) != NULL) {
        return 1;
    }
    char text[PSK_IDENTITY_MAX + 1];
    memcpy(text, identity, len);
    text[len] = '\0';
    uint8_t key[PSK_KEY_MAX];
    size_t size = find_key(context_of(ssl), text, key, sizeof key);
    if (size > 0) {
        *out = session_of_key(ssl, text, key, size);
    }
    OPENSSL_cleanse(key, sizeof key);
    return size == 0 || *out != NULL;
}

static int set_psk(SSL_CTX *ctx, const char *hint, char *error)
{
    if (hint[0] != '\0' && SSL_CTX_use_psk_identity_hint(ctx, hint) != 1) {
        (void)snprintf(error, TLS_ERROR_SIZE, "psk_hint is too long");
        return ERR_INVALID;
    }
    SSL_CTX_set_psk_server_callback(ctx, on_psk);
    SSL_CTX_set_psk_find_session_callback(ctx, on_psk_session);
    return 0;
}

/* ---- names */

/* "*.example" is every name with one label before ".example". */
static bool name_matches(const char *pattern, const char *name)
{
    if (pattern[0] == '*' && pattern[1] == '.') {
        const char *rest = strchr(name, '.');
        return rest != NULL && rest != name &&
               strcasecmp(pattern + 1, rest) == 0;
    }
    return strcasecmp(pattern, name) == 0;
}

static SSL_CTX *find_name(const struct tls_context *c, const char *name)
{
    SSL_CTX *found = NULL;
    for (size_t i = 0; i < c->name_count; i++) {
        const struct tls_named *n = &c->names[i];
        if (!name_matches(n->name, name)) {
            continue;
        }
        if (n->name[0] != '*') {
            return n->ctx;
        }
        found = found == NULL ? n->ctx : found;
    }
    return found;
}

static int on_name(SSL *ssl, int *alert, void *arg)
{
    const struct tls_context *c = arg;
    const char *name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name);
    SSL_CTX *ctx = name == NULL ? NULL : find_name(c, name);
    if (ctx != NULL) {
        (void)SSL_set_SSL_CTX(ssl, ctx); /* or it stays with the other one */
    }
    return SSL_TLSEXT_ERR_OK;
}

/* ---- making it */

/* A session that is resumed brings along who it was given to: where that
 * matters, nobody resumes one. */
static void set_resumption(SSL_CTX *ctx, const struct tls_context *c)
{
    (void)SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    if (!tls_context_resumes(c)) {
        (void)SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
        (void)SSL_CTX_set_num_tickets(ctx, 0);
    } else {
        (void)SSL_CTX_set_num_tickets(ctx, TICKETS);
    }
}

static void set_policy(SSL_CTX *ctx, const struct tls_context *c)
{
    (void)SSL_CTX_set_options(
        ctx, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
                 SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
                 SSL_OP_SINGLE_DH_USE | SSL_OP_IGNORE_UNEXPECTED_EOF);
    (void)SSL_CTX_set_mode(ctx, SSL_MODE_ENABLE_PARTIAL_WRITE |
                                    SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                                    SSL_MODE_RELEASE_BUFFERS);
    (void)SSL_CTX_set_read_ahead(ctx, 1); /* a record is one read, not two */
    (void)SSL_CTX_set_max_cert_list(ctx, CHAIN_BYTES_MAX);
    SSL_CTX_set_verify_depth(ctx, CHAIN_DEPTH_MAX);
    if (c->certificate) {
        SSL_CTX_set_verify(
            ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    }
    set_resumption(ctx, c);
}

static int set_versions(SSL_CTX *ctx, uint16_t min, char *error)
{
    int version = min == 0 ? TLS1_2_VERSION : min;
    if (version < TLS1_2_VERSION || version > TLS1_3_VERSION ||
        SSL_CTX_set_min_proto_version(ctx, version) != 1) {
        (void)snprintf(error, TLS_ERROR_SIZE,
                       "tls_version must be tlsv1.2 or tlsv1.3");
        return ERR_INVALID;
    }
    return 0;
}

static int make(SSL_CTX **out, struct tls_context *c,
                const struct tls_settings *s, const struct tls_name *name,
                char *error)
{
    static const unsigned char session_context[] = "mqtt";
    SSL_CTX *ctx = SSL_CTX_new(TLS_server_method());
    if (ctx == NULL ||
        SSL_CTX_set_session_id_context(ctx, session_context,
                                       sizeof session_context - 1) != 1) {
        fatal("tls", "cannot allocate a TLS context");
    }
    *out = ctx;
    (void)SSL_CTX_set_app_data(ctx, c);
    set_policy(ctx, c);
    int rc = set_versions(ctx, s->version_min, error);
    if (rc == 0) {
        rc = tls_files_load(ctx, s, name == NULL ? s->certfile : name->certfile,
                            name == NULL ? s->keyfile : name->keyfile, error);
    }
    if (rc == 0 && c->hint != NULL) {
        rc = set_psk(ctx, c->hint, error);
    }
    return rc;
}

static int make_all(struct tls_context *c, const struct tls_settings *s,
                    char *error)
{
    int rc = make(&c->plain, c, s, NULL, error);
    if (rc != 0 || s->name_count == 0) {
        return rc;
    }
    c->names = mem_zalloc(s->name_count, sizeof *c->names);
    for (size_t i = 0; rc == 0 && i < s->name_count; i++) {
        c->names[i].name = mem_strdup(s->names[i].name);
        c->name_count++;
        rc = make(&c->names[i].ctx, c, s, &s->names[i], error);
    }
    (void)SSL_CTX_set_tlsext_servername_callback(c->plain, on_name);
    (void)SSL_CTX_set_tlsext_servername_arg(c->plain, c);
    return rc;
}

static int check(const struct tls_settings *s, const struct tls_psk *psk,
                 bool certificate, char *error)
{
    const char *wrong = NULL;
    if (s->psk_hint != NULL && (psk == NULL || psk->key == NULL)) {
        wrong = "psk_hint requires psk_file or a PSK plugin";
    } else if ((s->certfile == NULL) != (s->keyfile == NULL)) {
        wrong = "certfile and keyfile must be given together";
    } else if (s->certfile == NULL && s->psk_hint == NULL) {
        wrong = "TLS requires certfile and keyfile, or psk_hint";
    } else if (certificate && s->cafile == NULL && s->capath == NULL) {
        wrong = "verifying client certificates requires cafile or capath";
    }
    for (size_t i = 0; wrong == NULL && i < s->name_count; i++) {
        const struct tls_name *n = &s->names[i];
        if (n->name == NULL || n->certfile == NULL || n->keyfile == NULL) {
            wrong = "an SNI certificate requires certfile and keyfile";
        }
    }
    if (wrong != NULL) {
        (void)snprintf(error, TLS_ERROR_SIZE, "%s", wrong);
        return ERR_INVALID;
    }
    return 0;
}

int tls_context_open(struct tls_context **out,
                     const struct tls_settings *settings, unsigned listener,
                     const struct tls_psk *psk, char *error)
{
    bool certificate =
        settings->require_certificate ||
        (settings->identity != TLS_IDENTITY_NONE && settings->psk_hint == NULL);
    ERR_clear_error();
    int rc = check(settings, psk, certificate, error);
    if (rc != 0) {
        return rc;
    }
    struct tls_context *c = mem_zalloc(1, sizeof *c);
    atomic_init(&c->refs, 1);
    c->listener = listener;
    c->identity = settings->identity;
    c->certificate = certificate;
    if (settings->psk_hint != NULL) {
        c->hint = mem_strdup(settings->psk_hint);
        c->psk = *psk;
        if (c->psk.hold != NULL) {
            c->psk.hold(c->psk.ctx);
        }
    }
    rc = make_all(c, settings, error);
    if (rc != 0) {
        tls_context_unref(c);
        return rc;
    }
    *out = c;
    return 0;
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
    if (c != NULL) {
        atomic_fetch_add_explicit(&c->refs, 1, memory_order_relaxed);
    }
    return c;
}

void tls_context_unref(struct tls_context *c)
{
    if (c == NULL ||
        atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    for (size_t i = 0; i < c->name_count; i++) {
        SSL_CTX_free(c->names[i].ctx);
        mem_free(c->names[i].name);
    }
    SSL_CTX_free(c->plain);
    if (c->psk.release != NULL) {
        c->psk.release(c->psk.ctx);
    }
    mem_free(c->names);
    mem_free(c->hint);
    mem_free(c);
}
