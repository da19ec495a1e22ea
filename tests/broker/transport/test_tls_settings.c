/* Settings of TLS: which are refused, with which words; certificates chosen by
 * name; parameters. */
#include "tests/broker/transport/tls_server.h"
#include "tests/support/peer_name.h"

TestSuite(tls_settings, .init = begin, .fini = end, .timeout = 60);

/* ---- names that are asked for */

static void check_server_name(const char *asked, const char *common_name)
{
    struct tls_client c = client(TLS1_3_VERSION, "ann");
    tls_client_begin(&c);
    if (asked != NULL) {
        SSL_set_tlsext_host_name(c.ssl, asked);
    }
    cr_assert(tls_client_connect(&c));
    char name[64];
    peer_common_name(c.ssl, name, sizeof name);
    cr_assert_str_eq(name, common_name, "%s", asked);
    cr_assert(tls_client_echo(&c, 10));
    cr_assert_str_eq(newest_username, "ann");
    tls_client_close(&c);
}

Test(tls_settings, a_certificate_is_chosen_by_the_name_asked_for)
{
    issue("ann", &(struct subject){.name = "ann"}, &authority);
    issue("one", &(struct subject){.name = "one"}, &authority);
    issue("any", &(struct subject){.name = "any"}, &authority);
    char files[4][TLS_PATH_SIZE];
    tls_path(files[0], "any.crt");
    tls_path(files[1], "any.key");
    tls_path(files[2], "one.crt");
    tls_path(files[3], "one.key");
    char any[] = "*.example";
    char one[] = "one.Example";
    struct tls_name names[] = {
        {.name = any, .certfile = files[0], .keyfile = files[1]},
        {.name = one, .certfile = files[2], .keyfile = files[3]}};
    struct tls_settings s = tls_named();
    s.names = names;
    s.name_count = 2;
    serve(&s);
    check_server_name(NULL, "server");
    check_server_name("elsewhere", "server");
    check_server_name("ONE.example", "one");
    check_server_name("two.example", "any");
    check_server_name("a.two.example", "server");
    /* with another name certificates are looked at as well */
    struct authority other = new_authority("Test CA");
    issue("bad", &(struct subject){.name = "ann"}, &other);
    struct tls_client c = client(TLS1_2_VERSION, "bad");
    tls_client_begin(&c);
    SSL_set_tlsext_host_name(c.ssl, "one.example");
    cr_assert_not(tls_client_connect(&c));
    tls_client_close(&c);
    free_authority(&other);
}

/* ---- settings */

static void check_error(const struct tls_settings *s, const char *sentence)
{
    struct tls_context *c = NULL;
    char error[256] = "";
    cr_assert_lt(tls_context_open(&c, s, 4, NULL, error), 0, "%s", sentence);
    cr_assert_not_null(strstr(error, sentence), "%s, not: %s", sentence, error);
    cr_assert_eq(ERR_peek_error(), 0);
}

Test(tls_settings, what_is_wrong_with_certificate_and_key_is_said)
{
    struct tls_settings s = tls_server();
    char path[TLS_PATH_SIZE];
    tls_path(path, "missing");
    s.certfile = path;
    check_error(&s, "cannot be read: No such file");
    s = tls_server();
    s.keyfile = path;
    check_error(&s, "cannot be read: No such file");
    s.keyfile = NULL;
    check_error(&s, "given together");
    s.certfile = NULL;
    check_error(&s, "requires certfile and keyfile, or psk_hint");
    s = tls_server();
    issue("other", &(struct subject){.name = "server"}, &authority);
    tls_path(path, "other.key");
    s.keyfile = path;
    check_error(&s, "does not belong to the certificate");
    EVP_PKEY *rsa = EVP_RSA_gen(2048);
    tls_write_key("rsa.key", rsa);
    EVP_PKEY_free(rsa);
    tls_path(path, "rsa.key");
    check_error(&s, "does not belong to the certificate");
    s = tls_server();
    s.certfile = s.keyfile;
    check_error(&s, "certfile /tmp");
    tls_write_text("empty", "");
    tls_path(path, "empty");
    s.certfile = path;
    check_error(&s, "certfile /tmp");
    check_error(&s, "no start line");
    tls_write_text("half", "-----BEGIN CERTIFICATE-----\nMIIB\n");
    tls_path(path, "half");
    check_error(&s, "bad end line");
}

Test(tls_settings, an_encrypted_key_is_not_asked_a_passphrase_for)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    FILE *f = tls_file("secret.key");
    PEM_write_PKCS8PrivateKey(f, key, EVP_aes_128_cbc(), NULL, 0, NULL,
                              (void *)(uintptr_t) "word");
    fclose(f);
    EVP_PKEY_free(key);
    char path[TLS_PATH_SIZE];
    tls_path(path, "secret.key");
    struct tls_settings s = tls_server();
    s.keyfile = path;
    check_error(&s, "is encrypted");
}

Test(tls_settings, what_is_wrong_with_the_rest_is_said)
{
    char path[TLS_PATH_SIZE];
    char odd[] = "NO-SUCH-CIPHER";
    char hint[] = "hint";
    tls_write_text("text", "certainly\n");
    tls_path(path, "text");
    struct tls_settings s = tls_named();
    s.cafile = NULL;
    check_error(&s, "requires cafile or capath");
    s.cafile = path;
    check_error(&s, "cafile /tmp");
    s = tls_named();
    s.crlfile = path;
    check_error(&s, "crlfile /tmp");
    s.crlfile = tls_files.crl;
    check_error(&s, "crlfile /tmp");
    s = tls_server();
    s.dhparamfile = path;
    check_error(&s, "dhparamfile /tmp");
    s = tls_server();
    s.ciphers = odd;
    check_error(&s, "ciphers NO-SUCH");
    s = tls_server();
    s.ciphersuites = odd;
    check_error(&s, "ciphers_tls1.3 NO-SUCH");
    s = tls_server();
    s.version_min = 0x0302;
    check_error(&s, "must be tlsv1.2 or tlsv1.3");
    s = tls_server();
    s.psk_hint = hint;
    check_error(&s, "requires psk_file");
    struct tls_name name = {.name = odd, .certfile = path, .keyfile = path};
    s = tls_server();
    s.names = &name;
    s.name_count = 1;
    check_error(&s, "certfile /tmp");
}

/* Some builds of OpenSSL have no DHE: then the file is only read. */
static char *dhe_or_other(void)
{
    static char dhe[] = "DHE-RSA-AES128-GCM-SHA256";
    static char other[] = "ECDHE-RSA-AES128-GCM-SHA256";
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    bool found = SSL_CTX_set_cipher_list(ctx, dhe) == 1;
    SSL_CTX_free(ctx);
    return found ? dhe : other;
}

Test(tls_settings, parameters_of_diffie_hellman_may_be_given)
{
    EVP_PKEY_CTX *p = EVP_PKEY_CTX_new_from_name(NULL, "DH", NULL);
    EVP_PKEY *dh = NULL;
    EVP_PKEY_paramgen_init(p);
    EVP_PKEY_CTX_set_dh_nid(p, NID_ffdhe2048);
    cr_assert_eq(EVP_PKEY_paramgen(p, &dh), 1);
    BIO *bio = BIO_new(BIO_s_mem());
    PEM_write_bio_Parameters(bio, dh);
    char *text = NULL;
    long len = BIO_get_mem_data(bio, &text);
    FILE *f = tls_file("dh.pem");
    fwrite(text, 1, (size_t)len, f);
    fclose(f);
    BIO_free(bio);
    EVP_PKEY_free(dh);
    EVP_PKEY_CTX_free(p);
    EVP_PKEY *rsa = EVP_RSA_gen(2048);
    X509 *x = certify(&(struct subject){.name = "server"}, rsa, &authority);
    tls_write_key("rsa.key", rsa);
    tls_write_certificate("rsa.crt", x);
    X509_free(x);
    EVP_PKEY_free(rsa);
    char path[3][TLS_PATH_SIZE];
    tls_path(path[0], "dh.pem");
    tls_path(path[1], "rsa.crt");
    tls_path(path[2], "rsa.key");
    struct tls_settings s = {.enabled = true,
                             .certfile = path[1],
                             .keyfile = path[2],
                             .ciphers = dhe_or_other()};
    for (int given = 0; given < 2; given++) {
        s.dhparamfile = given == 1 ? path[0] : NULL;
        serve(&s);
        struct tls_client c = client(TLS1_2_VERSION, NULL);
        cr_assert(tls_client_connect(&c));
        cr_assert(tls_client_echo(&c, 10));
        tls_client_close(&c);
    }
}
