/* Who a client of TLS is: by certificate, by key, and not by resumption. */
#include "tests/broker/transport/tls_server.h"

TestSuite(tls_identity, .init = begin, .fini = end, .timeout = 60);

static uint64_t refused(void)
{
    return counter_sum(COUNTER_CLIENT_REFUSED_TLS);
}

/* ---- certificates of clients */

static void check_refused(const char *certificate, int version)
{
    struct tls_client c = client(version, certificate);
    uint64_t before = refused();
    unsigned sessions = created;
    bool connected = tls_client_connect(&c);
    if (connected) { /* 1.3: the client learns of it afterwards */
        cr_assert_not(tls_client_echo(&c, 10));
    }
    turn();
    cr_assert_eq(refused(), before + 1, "%s",
                 certificate == NULL ? "none" : certificate);
    cr_assert_eq(created, sessions);
    tls_client_close(&c);
}

static void check_name(const char *certificate, const char *name, int version)
{
    struct tls_client c = client(version, certificate);
    cr_assert(tls_client_connect(&c));
    cr_assert(tls_client_echo(&c, 10));
    cr_assert_str_eq(newest_username, name);
    tls_client_close(&c);
    turn();
}

Test(tls_identity, a_certificate_names_its_user)
{
    struct tls_settings s = tls_named();
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    issue("path", &(struct subject){.name = "site/4 \xC3\xA4"}, &authority);
    issue("bmp",
          &(struct subject){
              .name = "\0a\0b", .name_len = 4, .name_type = V_ASN1_BMPSTRING},
          &authority);
    serve(&s);
    for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
        check_name("ann", "ann", v);
        check_name("path", "site/4 \xC3\xA4", v);
        check_name("bmp", "ab", v);
    }
}

Test(tls_identity, a_certificate_must_be_there_and_good)
{
    struct tls_settings s = tls_named();
    struct authority other = new_authority("Test CA"); /* the same name */
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    issue("bob", &(struct subject){.name = "bob"}, &authority);
    issue("stranger", &(struct subject){.name = "ann"}, &other);
    issue("old", &(struct subject){.name = "ann", .expired = true}, &authority);
    issue("self", &(struct subject){.name = "ann"}, NULL);
    revoke_one("list.crl", "bob.crt", &authority);
    s.crlfile = tls_files.crl;
    serve(&s);
    for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
        check_name("ann", "ann", v);
        check_refused(NULL, v);
        check_refused("bob", v);
        check_refused("stranger", v);
        check_refused("old", v);
        check_refused("self", v);
    }
    free_authority(&other);
}

Test(tls_identity, without_a_list_of_the_authority_nobody_is_let_in)
{
    struct tls_settings s = tls_named();
    struct authority other = new_authority("Other CA");
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    issue("bob", &(struct subject){.name = "bob"}, &other);
    revoke_one("list.crl", "bob.crt", &other);
    s.crlfile = tls_files.crl;
    serve(&s);
    check_refused("ann", TLS1_3_VERSION);
    free_authority(&other);
}

Test(tls_identity, dates_may_be_ignored)
{
    struct tls_settings s = tls_named();
    s.ignore_certificate_dates = true;
    issue("old", &(struct subject){.name = "ann", .expired = true}, &authority);
    serve(&s);
    check_name("old", "ann", TLS1_3_VERSION);
}

Test(tls_identity, a_name_that_could_be_mistaken_is_refused)
{
    static const struct subject bad[] = {
        {.name = "ann\0.evil", .name_len = 9},
        {.name = "+"},
        {.name = "a#"},
        {.name = "ann\n"},
        {.name = "ann", .second_name = "bob"},
        {.organization = "nobody in particular"},
        {.name = "\0", .name_len = 1},
    };
    struct tls_settings s = tls_named();
    serve(&s);
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        issue("bad", &bad[i], &authority);
        check_refused("bad", TLS1_3_VERSION);
        check_refused("bad", TLS1_2_VERSION);
    }
}

Test(tls_identity, the_whole_subject_may_be_the_name)
{
    struct tls_settings s = tls_named();
    s.identity = TLS_IDENTITY_SUBJECT;
    issue("ann", &(struct subject){.name = "ann, b", .organization = "Org"},
          &authority);
    serve(&s);
    check_name("ann", "CN=ann\\, b,O=Org", TLS1_3_VERSION);
}

/* Without being asked for explicitly: there is no other name to go by. */
Test(tls_identity, a_name_by_certificate_requires_one)
{
    struct tls_settings s = tls_named();
    s.require_certificate = false;
    serve(&s);
    check_refused(NULL, TLS1_2_VERSION);
    check_refused(NULL, TLS1_3_VERSION);
}

Test(tls_identity, a_certificate_alone_gives_no_name)
{
    struct tls_settings s = tls_named();
    s.identity = TLS_IDENTITY_NONE;
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    serve(&s);
    check_name("ann", "", TLS1_3_VERSION);
}

/* ---- resumption */

static bool resumes(struct tls_client *first, const char *certificate,
                    int version)
{
    cr_assert(tls_client_connect(first));
    cr_assert(tls_client_echo(first, 10));
    SSL_SESSION *session = SSL_get1_session(first->ssl);
    cr_assert_not_null(session);
    SSL_shutdown(first->ssl);
    struct tls_client c = client(version, certificate);
    tls_client_begin(&c);
    SSL_set_session(c.ssl, session);
    SSL_SESSION_free(session);
    bool resumed = tls_client_connect(&c) && SSL_session_reused(c.ssl) == 1;
    if (!resumed) {
        cr_assert(tls_client_echo(&c, 10));
    }
    tls_client_close(&c);
    tls_client_close(first);
    turn();
    return resumed;
}

Test(tls_identity, a_session_is_resumed_where_identity_does_not_matter)
{
    struct tls_settings s = tls_server();
    for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
        serve(&s);
        struct tls_client c = client(v, NULL);
        cr_assert(resumes(&c, NULL, v));
        /* not with another context, even of the same settings */
        c = client(v, NULL);
        serve(&s);
        cr_assert_not(resumes(&c, NULL, v));
    }
}

Test(tls_identity, nobody_takes_over_a_session_with_a_name)
{
    struct tls_settings s = tls_named();
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    issue("bob", &(struct subject){.name = "bob"}, &authority);
    serve(&s);
    for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
        struct tls_client c = client(v, "ann");
        cr_assert_not(resumes(&c, "bob", v));
        cr_assert_str_eq(newest_username, "bob");
    }
}

/* ---- pre-shared keys */

static const uint8_t right_key[] = "sixteen bytes :)";

static size_t key_of(void *ctx, unsigned listener, const char *hint,
                     const char *identity, uint8_t *key, size_t size)
{
    cr_assert_eq(listener, 4);
    cr_assert_str_eq(hint, "hint");
    if (strcmp(identity, "ann") != 0 && strcmp(identity, "a+b") != 0) {
        return 0;
    }
    memcpy(key, right_key, 16);
    return 16;
}

static const char *psk_name;
static const uint8_t *psk_key;

static unsigned use_key(SSL *ssl, const char *hint, char *identity,
                        unsigned identity_max, unsigned char *key,
                        unsigned key_max)
{
    (void)snprintf(identity, identity_max, "%s", psk_name);
    memcpy(key, psk_key, 16);
    return 16;
}

static struct tls_settings keyed(bool certificate)
{
    static char hint[] = "hint";
    struct tls_settings s = tls_server();
    s.psk_hint = hint;
    s.identity = TLS_IDENTITY_NAME;
    if (!certificate) {
        s.certfile = NULL;
        s.keyfile = NULL;
    }
    return s;
}

static void serve_keys(const struct tls_settings *s)
{
    struct tls_psk psk = {.key = key_of};
    char error[256] = "";
    tls_context_unref(context);
    cr_assert_eq(tls_context_open(&context, s, 4, &psk, error), 0, "%s", error);
}

static bool key_works(const char *name, const uint8_t *key, int version)
{
    psk_name = name;
    psk_key = key;
    struct tls_client c = client(version, NULL);
    SSL_CTX_set_psk_client_callback(c.ctx, use_key);
    SSL_CTX_set_cipher_list(c.ctx, "PSK");
    bool ok = tls_client_connect(&c) && tls_client_echo(&c, 10);
    cr_assert(!ok || strcmp(newest_username, name) == 0);
    tls_client_close(&c);
    turn();
    return ok;
}

Test(tls_identity, a_key_names_its_user)
{
    static const uint8_t wrong[] = "sixteen bytes :(";
    for (int certificate = 0; certificate < 2; certificate++) {
        struct tls_settings s = keyed(certificate == 1);
        serve_keys(&s);
        for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
            cr_assert(key_works("ann", right_key, v));
            cr_assert_not(key_works("ann", wrong, v));
            cr_assert_not(key_works("bob", right_key, v));
            cr_assert_not(key_works("a+b", right_key, v));
        }
    }
}

static unsigned held;

static void hold_keys(void *ctx)
{
    held++;
}

static void release_keys(void *ctx)
{
    held--;
}

/* Keys that were replaced do not outlive the handshakes that need them. */
Test(tls_identity, keys_are_let_go_when_the_handshake_is_done)
{
    struct tls_settings s = keyed(true);
    struct tls_psk psk = {
        .key = key_of, .hold = hold_keys, .release = release_keys};
    char error[256] = "";
    tls_context_unref(context);
    cr_assert_eq(tls_context_open(&context, &s, 4, &psk, error), 0, "%s",
                 error);
    for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
        psk_name = "ann";
        psk_key = right_key;
        struct tls_client c = client(v, NULL);
        SSL_CTX_set_psk_client_callback(c.ctx, use_key);
        SSL_CTX_set_cipher_list(c.ctx, "PSK");
        cr_assert(tls_client_connect(&c));
        if (v == TLS1_3_VERSION) {
            tls_context_unref(context);
            context = NULL;
            cr_assert_eq(held, 0);
        }
        cr_assert(tls_client_echo(&c, 10));
        tls_client_close(&c);
        turn();
    }
}

static SSL_SESSION *offered;

static int offer_session(SSL *ssl, const EVP_MD *md, const unsigned char **id,
                         size_t *id_len, SSL_SESSION **session)
{
    *id = (const unsigned char *)"ann";
    *id_len = 3;
    SSL_SESSION_up_ref(offered);
    *session = offered;
    return 1;
}

/* A key that is offered but does not become the handshake's proves nothing:
 * with another hash the handshake goes on by certificate. */
Test(tls_identity, a_key_that_is_only_offered_gives_no_name)
{
    static const unsigned char aes_256_gcm_sha384[] = {0x13, 0x02};
    struct tls_settings s = keyed(true);
    serve_keys(&s);
    struct tls_client c = client(TLS1_3_VERSION, NULL);
    tls_client_begin(&c);
    offered = SSL_SESSION_new();
    uint8_t guess[32] = {0};
    SSL_SESSION_set1_master_key(offered, guess, sizeof guess);
    SSL_SESSION_set_cipher(offered, SSL_CIPHER_find(c.ssl, aes_256_gcm_sha384));
    SSL_SESSION_set_protocol_version(offered, TLS1_3_VERSION);
    SSL_set_ciphersuites(c.ssl, "TLS_AES_256_GCM_SHA384");
    SSL_set_psk_use_session_callback(c.ssl, offer_session);
    cr_assert_not(tls_client_connect(&c) && tls_client_echo(&c, 10));
    cr_assert_eq(created, 0);
    SSL_SESSION_free(offered);
    tls_client_close(&c);
}
