/* A connection works without what tls_trim() frees. */
#include "broker/transport/tls_private.h"
#include "tests/broker/transport/tls_fixture.h"

TestSuite(tls_trim, .init = tls_setup, .fini = tls_teardown, .timeout = 60);

static void pass(SSL *from, SSL *to)
{
    char got[4];
    cr_assert_eq(SSL_write(from, "ping", 4), 4);
    cr_assert_eq(SSL_read(to, got, 4), 4);
    cr_assert_arr_eq(got, "ping", 4);
}

static bool has_material(const EVP_PKEY *key)
{
    return key != NULL && EVP_PKEY_get0_provider(key) != NULL;
}

static bool has_exchange_key(SSL *ssl)
{
    EVP_PKEY *own = NULL;
    EVP_PKEY *peer = NULL;
    (void)SSL_get_tmp_key(ssl, &own);
    (void)SSL_get_peer_tmp_key(ssl, &peer);
    bool has = has_material(own) || has_material(peer);
    EVP_PKEY_free(own);
    EVP_PKEY_free(peer);
    return has;
}

static void check(const struct tls_context *c, int version, const char *group)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_max_proto_version(ctx, version);
    SSL_CTX_set1_groups_list(ctx, group);
    SSL_CTX_load_verify_file(ctx, tls_files.ca); /* to send a chain */
    tls_client_certificate(ctx, "ann");
    SSL *client = SSL_new(ctx);
    SSL *server = SSL_new(c->plain);
    BIO *ends[2];
    cr_assert_eq(BIO_new_bio_pair(&ends[0], 0, &ends[1], 0), 1);
    SSL_set_bio(client, ends[0], ends[0]);
    SSL_set_bio(server, ends[1], ends[1]);
    for (int i = 0; i < 4; i++) {
        (void)SSL_connect(client);
        (void)SSL_accept(server);
    }
    cr_assert(SSL_is_init_finished(server), "%x %s", version, group);
    const X509 *certificate = SSL_get0_peer_certificate(server);
    cr_assert(has_material(X509_get0_pubkey(certificate)));
    cr_assert_eq(sk_X509_num(SSL_get_peer_cert_chain(server)), 1);

    tls_trim(server);
    cr_assert_not(has_exchange_key(server));
    cr_assert_not(has_material(X509_get0_pubkey(certificate)));
    cr_assert_eq(sk_X509_num(SSL_get_peer_cert_chain(server)), 0);

    if (version == TLS1_3_VERSION) {
        cr_assert_eq(SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED), 1);
    }
    pass(client, server);
    pass(server, client);
    cr_assert_eq(SSL_shutdown(server), 0);
    SSL_free(client);
    SSL_free(server);
    SSL_CTX_free(ctx);
}

/* One context serves all, so no connection may damage the shared CA. */
Test(tls_trim, data_and_key_updates_pass_without_the_handshakes_keys)
{
    struct tls_settings s = tls_named();
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    struct tls_context *c = tls_open(&s);
    for (int v = TLS1_2_VERSION; v <= TLS1_3_VERSION; v++) {
        check(c, v, "X25519:P-256");
        check(c, v, "P-256");
    }
    tls_context_unref(c);
}
