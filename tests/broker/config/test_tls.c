/* TLS of listeners. The files need only be readable here. */
#include "tests/broker/config/config_fixture.h"

static void setup(void)
{
    config_setup();
    write_file("ca", "");
    write_file("cert", "");
    write_file("key", "");
    write_file("crl", "");
    write_file("dh", "");
    write_file("psk", "");
    make_dir("cas");
}

TestSuite(config_tls, .init = setup, .fini = config_teardown, .timeout = 60);

#define OPEN  "allow_anonymous true\nlistener 8883\n"
#define CERTS "certfile {dir}/cert\nkeyfile {dir}/key\n"

static void expect_path(const char *is, const char *name)
{
    char *want = mem_printf("%s/%s", dir, name);
    cr_assert_str_eq(is, want);
    mem_free(want);
}

Test(config_tls, every_setting_arrives)
{
    expect_fine(OPEN CERTS
                "cafile {dir}/ca\ncapath {dir}/cas\ncrlfile {dir}/crl\n"
                "dhparamfile {dir}/dh\nciphers ECDHE+AESGCM\n"
                "ciphers_tls1.3 TLS_AES_256_GCM_SHA384\ntls_version tlsv1.3\n"
                "require_certificate true\ntls_keyform pem\n"
                "disable_client_cert_date_checks true\n"
                "use_subject_as_username true\n"
                "tls_sni a.example {dir}/cert {dir}/key\n"
                "tls_sni *.b.example {dir}/ca {dir}/key\n");
    const struct tls_settings *t = &config.listeners[0].tls;
    cr_assert(t->enabled);
    expect_path(t->certfile, "cert");
    expect_path(t->keyfile, "key");
    expect_path(t->cafile, "ca");
    expect_path(t->capath, "cas");
    expect_path(t->crlfile, "crl");
    expect_path(t->dhparamfile, "dh");
    cr_assert_str_eq(t->ciphers, "ECDHE+AESGCM");
    cr_assert_str_eq(t->ciphersuites, "TLS_AES_256_GCM_SHA384");
    cr_assert_eq(t->version_min, 0x0304);
    cr_assert(t->require_certificate);
    cr_assert(t->ignore_certificate_dates);
    cr_assert_eq(t->identity, TLS_IDENTITY_SUBJECT);
    cr_assert_eq(t->name_count, 2);
    cr_assert_str_eq(t->names[0].name, "a.example");
    cr_assert_str_eq(t->names[1].name, "*.b.example");
    expect_path(t->names[1].certfile, "ca");
    expect_path(t->names[1].keyfile, "key");
    cr_assert_null(t->psk_hint);
}

Test(config_tls, tuning_options_alone_leave_a_plain_listener_with_a_warning)
{
    static const char *const options[] = {
        "cafile {dir}/ca",
        "capath {dir}/cas",
        "ciphers HIGH",
        "ciphers_tls1.3 X",
        "tls_version tlsv1.2",
        "dhparamfile {dir}/dh",
        "disable_client_cert_date_checks true"};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        char *text = mem_printf(OPEN "%s\n", options[i]);
        expect_warning(text, 2,
                       "this listener is not encrypted: its TLS options have "
                       "no effect without certfile and keyfile");
        cr_assert_not(config.listeners[0].tls.enabled);
        mem_free(text);
    }
    cr_assert_eq(load(OPEN "cafile {dir}/ca\nuse_identity_as_username true\n"),
                 ERR_SYNTAX);
}

/* A listener that asks for a certificate never gets a plain port. */
Test(config_tls, half_a_setting_is_an_error_and_not_a_plain_listener)
{
    static const char *const options[] = {
        "keyfile {dir}/key", "cafile {dir}/ca\nrequire_certificate true",
        "tls_sni a {dir}/cert {dir}/key"};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        char *text = mem_printf(OPEN "%s\n", options[i]);
        expect_error(text, 2,
                     "this listener has TLS options but no certfile; TLS "
                     "requires certfile and keyfile, or psk_hint");
        mem_free(text);
    }
    expect_error(OPEN "certfile {dir}/cert\n", 2,
                 "this listener has TLS options but no keyfile; TLS requires "
                 "certfile and keyfile, or psk_hint");
    expect_fine(OPEN "require_certificate false\n");
    cr_assert_not(config.listeners[0].tls.enabled);
}

Test(config_tls, certificates_of_clients_are_checked_against_something)
{
    expect_error(OPEN CERTS "require_certificate true\n", 2,
                 "require_certificate requires cafile or capath to verify "
                 "client certificates");
    expect_error(
        OPEN CERTS "crlfile {dir}/crl\n", 2,
        "crlfile requires cafile or capath to verify client certificates");
}

Test(config_tls, versions)
{
    expect_fine(OPEN CERTS "tls_version tlsv1.2\n");
    cr_assert_eq(config.listeners[0].tls.version_min, 0x0303);
    expect_fine(OPEN CERTS);
    cr_assert_eq(config.listeners[0].tls.version_min, 0);
    expect_warning(OPEN CERTS "tls_version tlsv1.1\n", 5,
                   "tls_version below tlsv1.2 is not supported; using tlsv1.2");
    cr_assert_eq(config.listeners[0].tls.version_min, 0x0303);
    expect_error(OPEN CERTS "tls_version 1.3\n", 5,
                 "tls_version must be tlsv1.2 or tlsv1.3, not '1.3'");
}

Test(config_tls, keys_are_files)
{
    expect_error(
        OPEN CERTS "tls_keyform engine\n", 5,
        "tls_keyform engine is not supported: set keyfile to a PEM file");
    expect_error(OPEN CERTS "tls_keyform der\n", 5,
                 "tls_keyform must be pem, not 'der'");
    expect_error(OPEN CERTS "tls_sni a {dir}/cert\n", 5,
                 "tls_sni requires NAME CERTFILE KEYFILE");
}

Test(config_tls, pre_shared_keys)
{
    expect_fine("psk_file {dir}/psk\n" OPEN "psk_hint node\n"
                "use_identity_as_username true\nciphers PSK\n");
    const struct tls_settings *t = &config.listeners[0].tls;
    cr_assert(t->enabled);
    cr_assert_str_eq(t->psk_hint, "node");
    cr_assert_eq(t->identity, TLS_IDENTITY_NAME);
    expect_error(OPEN "psk_hint node\n", 2,
                 "psk_hint requires psk_file or a PSK plugin");
    expect_fine("psk_file {dir}/psk\n" OPEN CERTS "psk_hint node\n");
    expect_fine("psk_file {dir}/psk\n" OPEN "cafile {dir}/ca\npsk_hint node\n");
    expect_error("psk_file {dir}/psk\n" OPEN CERTS
                 "psk_hint node\nuse_identity_as_username true\n",
                 3,
                 "a listener with both psk_hint and certfile cannot take user "
                 "names from TLS; use two listeners");
}

Test(config_tls, files_have_to_be_there)
{
    expect_said(OPEN "certfile {dir}/none\nkeyfile {dir}/cas\ncafile {dir}/ca\n"
                     "capath {dir}/ca\n"
                     "tls_sni a {dir}/cert {dir}/nokey\n",
                ERR_SYNTAX,
                "{conf}:3: certfile: {dir}/none cannot be read: No such file "
                "or directory\n"
                "{conf}:4: keyfile: {dir}/cas is a directory\n"
                "{conf}:6: capath: {dir}/ca is not a directory\n"
                "{conf}:7: tls_sni: {dir}/nokey cannot be read: No such file "
                "or directory\n");
}

Test(config_tls, of_two_lines_only_the_later_file_is_looked_at)
{
    expect_fine(OPEN "certfile {dir}/none\n" CERTS);
    expect_path(config.listeners[0].tls.certfile, "cert");
}

Test(config_tls, a_key_that_everybody_can_read_is_worth_a_warning)
{
    char *key = mem_printf("%s/key", dir);
    cr_assert_eq(chmod(key, 0644), 0);
    mem_free(key);
    expect_warning(
        OPEN CERTS, 4,
        "keyfile: {dir}/key is world-readable; restrict it with chmod o-r, "
        "after giving it to the user or group that runs avocetd");
}

/* ---- that of no listener */

#define NODES_TLS                                                              \
    "cluster_certfile {dir}/cert\ncluster_keyfile {dir}/key\n"                 \
    "cluster_cafile {dir}/ca\n"

Test(config_tls, nodes_have_certificate_key_and_authority)
{
    expect_fine(NODES_TLS);
    expect_path(config.cluster_certfile, "cert");
    expect_path(config.cluster_keyfile, "key");
    expect_path(config.cluster_cafile, "ca");
    expect_said("cluster_certfile {dir}/cert\ncluster_keyfile {dir}/key\n",
                ERR_SYNTAX,
                "cluster_certfile, cluster_keyfile and cluster_cafile must be "
                "set together\n");
}

Test(config_tls, the_http_interface_has_certificate_and_key)
{
    expect_fine("admin_certfile {dir}/cert\nadmin_keyfile {dir}/key\n");
    expect_path(config.admin_certfile, "cert");
    expect_path(config.admin_keyfile, "key");
    expect_said("admin_keyfile {dir}/key\n", ERR_SYNTAX,
                "admin_certfile and admin_keyfile must be set together\n");
}
