/* Listeners and the options that belong to them. */
#include "tests/broker/config/config_fixture.h"

TestSuite(config_listener, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

#define OPEN "allow_anonymous true\n"

static const struct listener_options *listener(size_t i)
{
    cr_assert_lt(i, config.listener_count);
    return &config.listeners[i];
}

Test(config_listener, several_keep_their_own_options)
{
    expect_fine(OPEN "listener 1883 127.0.0.1\nmax_connections 10\nmax_qos 1\n"
                     "listener 1884 ::1\nprotocol mqtt\n"
                     "listener 1885\nmax_connections 5\n");
    cr_assert_eq(config.listener_count, 3);
    cr_assert_str_eq(listener(0)->name, "tcp:default");
    cr_assert_str_eq(listener(1)->name, "tcp:1884");
    cr_assert_str_eq(listener(2)->name, "tcp:1885");
    cr_assert_str_eq(listener(0)->address, "127.0.0.1");
    cr_assert_str_eq(listener(1)->address, "::1");
    cr_assert_str_eq(listener(2)->address, "");
    cr_assert_eq(listener(0)->connections_max, 10);
    cr_assert_eq(listener(1)->connections_max, 0);
    cr_assert_eq(listener(2)->connections_max, 5);
    cr_assert_eq(listener(0)->policy.qos_max, 1);
    cr_assert_eq(listener(1)->policy.qos_max, 2);
    cr_assert_eq(listener(2)->fd, -1);
}

/* Mosquitto 2.0 does not have these, so no default listener takes them. */
Test(config_listener, their_options_stand_behind_them)
{
    static const char *const options[] = {
        "accept_protocol_versions 5",
        "disable_client_cert_date_checks true",
        "enable_proxy_protocol 1",
        "listener_allow_anonymous true",
        "listener_auto_id_prefix a",
        "max_topic_alias_broker 1",
        "plugin_use x",
        "proxy_protocol_v2_require_tls true",
        "tls_sni a /none /none",
        "websockets_origin a",
        "websockets_path /a"};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        const char *o = options[i];
        char *text = mem_printf("%s\n" OPEN "listener 1883\n", o);
        char *want = mem_printf("%.*s must follow a listener line",
                                (int)strcspn(o, " "), o);
        expect_error(text, 1, want);
        mem_free(text);
        text = mem_printf("%s\n", o);
        expect_error(text, 1, want);
        mem_free(text);
        mem_free(want);
    }
}

Test(config_listener, port_and_bind_address_make_mosquittos_default_listener)
{
    expect_fine(OPEN "port 1885\nbind_address 192.0.2.1\nmax_qos 1\n");
    cr_assert_eq(config.listener_count, 1);
    cr_assert_eq(listener(0)->port, 1885);
    cr_assert_str_eq(listener(0)->address, "192.0.2.1");
    cr_assert_eq(listener(0)->policy.qos_max, 1);
    expect_fine(OPEN "bind_address 192.0.2.1\n");
    cr_assert_eq(listener(0)->port, 1883);
    cr_assert_str_eq(listener(0)->address, "192.0.2.1");
    expect_fine(OPEN "max_qos 1\nport 2\nlistener 3\nbind_address 192.0.2.1\n");
    cr_assert_eq(config.listener_count, 2);
    cr_assert_eq(listener(0)->port, 2);
    cr_assert_eq(listener(0)->policy.qos_max, 1);
    cr_assert_str_eq(listener(0)->address, "192.0.2.1");
    cr_assert_eq(listener(1)->policy.qos_max, 2);
    expect_warning(OPEN "port 1\nport 2\n", 3,
                   "port appears more than once; the last value is used");
    cr_assert_eq(config.listener_count, 1);
    cr_assert_eq(listener(0)->port, 2);
}

Test(config_listener, ports_are_checked)
{
    expect_error("listener 65536\n", 1,
                 "listener must be an integer from 0 to 65535, not '65536'");
    expect_error("port mqtt\n", 1,
                 "port must be an integer from 1 to 65535, not 'mqtt'");
    expect_error("port 0\n", 1,
                 "port must be an integer from 1 to 65535, not '0'");
}

Test(config_listener, options_behind_a_line_that_is_none_are_still_checked)
{
    expect_said(
        "listener x\nmax_qos 1\nmax_qos 3\nlistener 1883\n", ERR_SYNTAX,
        "{conf}:1: listener must be an integer from 0 to 65535, not 'x'\n"
        "{conf}:3: max_qos must be an integer from 0 to 2, not '3'\n");
    cr_assert_eq(config.listener_count, 1);
    cr_assert_eq(listener(0)->policy.qos_max, 2);
    expect_error(
        "port x\nmount_point a/\nlistener y0\nmount_point b/\n", 1,
        "port must be an integer from 1 to 65535, not 'x'\n"
        "{conf}:3: listener must be an integer from 0 to 65535, not 'y0'");
}

Test(config_listener, an_address_fits)
{
    char *text = mem_printf("listener 1883 %0108d\n", 1);
    expect_error(text, 1, "listener: the address is longer than 107 bytes");
    mem_free(text);
    text = mem_printf(OPEN "listener 1883 %0107d\n", 1);
    expect_fine(text);
    mem_free(text);
}

Test(config_listener, port_0_is_a_unix_socket)
{
    expect_fine(OPEN "listener 0 /run/avocet/mqtt.sock\nlistener 0 /run/b\n"
                     "listener 0 /tmp/b\nlistener 0 /a/name-that-is-long\n");
    cr_assert_eq(listener(0)->port, 0);
    cr_assert_str_eq(listener(0)->address, "/run/avocet/mqtt.sock");
    cr_assert_str_eq(listener(0)->name, "unix:default");
    cr_assert_str_eq(listener(1)->name, "unix:b");
    cr_assert_str_eq(listener(2)->name, "unix:b-2");
    cr_assert_str_eq(listener(3)->name, "unix:name-that-is-lo");
    expect_error("listener 0\n", 1,
                 "listener 0 requires the path of a Unix socket");
    cr_assert_eq(chdir("/tmp"), 0);
    expect_fine(OPEN "listener 0 mqtt.sock\n");
    cr_assert_str_eq(listener(0)->address, "/tmp/mqtt.sock");
}

Test(config_listener, names_tell_the_kind_and_differ)
{
    write_file("c", "");
    expect_fine(OPEN "listener 1\nprotocol websockets\n"
                     "listener 2\nprotocol websockets\ncertfile {dir}/c\n"
                     "keyfile {dir}/c\n"
                     "listener 3\ncertfile {dir}/c\nkeyfile {dir}/c\n"
                     "listener 3 127.0.0.1\ncertfile {dir}/c\nkeyfile {dir}/c\n"
                     "listener 2 ::1\n");
    cr_assert_str_eq(listener(0)->name, "ws:default");
    cr_assert_str_eq(listener(1)->name, "wss:2");
    cr_assert_str_eq(listener(2)->name, "ssl:3");
    cr_assert_str_eq(listener(3)->name, "ssl:3-2");
    cr_assert_str_eq(listener(4)->name, "tcp:2");
}

Test(config_listener, one_too_many_is_refused)
{
    struct buf b = {0};
    for (unsigned i = 0; i <= CONFIG_LISTENERS_MAX; i++) {
        char *line = mem_printf("listener %u\nmount_point a/\n", 2000 + i);
        buf_add(&b, line, strlen(line));
        mem_free(line);
    }
    buf_add_u8(&b, 0);
    expect_error((const char *)b.data, 2 * CONFIG_LISTENERS_MAX + 1,
                 "too many listeners; the limit is 256");
    cr_assert_eq(config.listener_count, CONFIG_LISTENERS_MAX);
    buf_close(&b);
}

Test(config_listener, one_that_is_given_twice_is_refused)
{
    expect_error(
        OPEN "listener 1883 127.0.0.1\nlistener 1883 127.0.0.1\n", 3,
        "duplicate listener; the same port and address are used at {conf}:2");
    expect_error(
        OPEN "listener 0 /run/a\nlistener 0 /run/a\n", 3,
        "duplicate listener; the same port and address are used at {conf}:2");
    expect_fine(OPEN "listener 1883 127.0.0.1\nlistener 1883 192.0.2.1\n");
}

Test(config_listener, interface_and_address_family)
{
    expect_fine(OPEN "listener 1883\nbind_interface eth0\nsocket_domain ipv6\n"
                     "listener 1884\nsocket_domain ipv4\n");
    cr_assert_str_eq(listener(0)->interface, "eth0");
    cr_assert_eq(listener(0)->family, 6);
    cr_assert_null(listener(1)->interface);
    cr_assert_eq(listener(1)->family, 4);
    expect_error(OPEN "listener 1883\nbind_interface 1234567890123456\n", 3,
                 "bind_interface must be the name of a network interface, not "
                 "'1234567890123456'");
    expect_error(OPEN "listener 1883\nsocket_domain inet\n", 3,
                 "socket_domain must be ipv4 or ipv6, not 'inet'");
}

Test(config_listener, protocols)
{
    expect_fine(OPEN "listener 9001\nprotocol websockets\n"
                     "websockets_path /mqtt\n"
                     "websockets_origin https://a.example\n"
                     "websockets_origin https://b.example\n");
    cr_assert_eq(listener(0)->protocol, LISTENER_WEBSOCKETS);
    cr_assert_str_eq(listener(0)->ws_path, "/mqtt");
    cr_assert_str_eq(listener(0)->ws_origins,
                     "https://a.example https://b.example");
    expect_error(OPEN "listener 9001\nprotocol http_api\n", 3,
                 "protocol http_api is not supported: use admin_listener "
                 "HOST:PORT for the HTTP API");
    expect_error(OPEN "listener 9001\nprotocol mqttsn\n", 3,
                 "protocol must be mqtt or websockets, not 'mqttsn'");
    expect_error(
        OPEN "listener 9001\nprotocol websockets\n"
             "websockets_path mqtt\n",
        4,
        "websockets_path must be an absolute path such as /mqtt, not 'mqtt'");
    expect_error(OPEN "listener 9001\nwebsockets_path /mqtt\n", 2,
                 "websockets_path requires protocol websockets");
    expect_error(OPEN "listener 9001\nwebsockets_origin a\n", 2,
                 "websockets_origin requires protocol websockets");
}

Test(config_listener, versions_are_a_list)
{
    expect_fine(OPEN "listener 1883\naccept_protocol_versions 3, 4\n"
                     "listener 1884\naccept_protocol_versions 5\n"
                     "listener 1885\naccept_protocol_versions 3 4,5\n");
    cr_assert_eq(listener(0)->policy.versions,
                 SESSION_VERSION_BIT(3) | SESSION_VERSION_BIT(4));
    cr_assert_eq(listener(1)->policy.versions, SESSION_VERSION_BIT(5));
    cr_assert_eq(listener(2)->policy.versions, SESSION_VERSIONS_ALL);
    static const char *const bad[] = {"6", "31", "3;4", "5.0", ",", "2, 3"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        char *text = mem_printf(
            OPEN "listener 1883\naccept_protocol_versions %s\n", bad[i]);
        char *want = mem_printf("accept_protocol_versions must be a list of 3, "
                                "4 and 5 (MQTT 3.1, 3.1.1 and 5.0), not '%s'",
                                bad[i]);
        expect_error(text, 3, want);
        mem_free(text);
        mem_free(want);
    }
}

Test(config_listener, a_mount_point_is_what_topics_begin_with)
{
    expect_fine(OPEN "listener 1883\nmount_point site 1/\nlistener 1884\n");
    cr_assert_str_eq(listener(0)->policy.mount_point, "site 1/");
    cr_assert_null(listener(1)->policy.mount_point);
    static const char *const bad[] = {"a/#", "+/a", "$SYS/", "a\xff"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        char *text = mem_printf(OPEN "listener 1883\nmount_point %s\n", bad[i]);
        char *want =
            mem_printf("mount_point must be a UTF-8 topic prefix that contains "
                       "no + or # and does not start with $, not '%s'",
                       bad[i]);
        expect_error(text, 3, want);
        mem_free(text);
        mem_free(want);
    }
}

Test(config_listener, the_proxy_protocol)
{
    expect_fine(OPEN "listener 1\nenable_proxy_protocol 1\n"
                     "listener 2\nenable_proxy_protocol 2\n"
                     "proxy_protocol_v2_require_tls true\n"
                     "use_identity_as_username true\n");
    cr_assert_eq(listener(0)->proxy, 1);
    cr_assert_not(listener(0)->proxy_requires_tls);
    cr_assert_eq(listener(1)->proxy, 2);
    cr_assert(listener(1)->proxy_requires_tls);
    cr_assert(listener(1)->proxy_identity);
    cr_assert_eq(listener(1)->tls.identity, TLS_IDENTITY_NONE);
    expect_error(
        OPEN "listener 1\nenable_proxy_protocol 1\n"
             "proxy_protocol_v2_require_tls true\n",
        2, "proxy_protocol_v2_require_tls requires enable_proxy_protocol 2");
}

Test(config_listener, a_name_given_by_a_certificate_wants_certificates)
{
    const char *name =
        "use_identity_as_username requires certfile and require_certificate "
        "true, psk_hint, or enable_proxy_protocol 2";
    const char *subject = "use_subject_as_username requires certfile and "
                          "require_certificate true";
    write_file("c", "");
    expect_warning(OPEN "listener 1\nuse_identity_as_username true\n", 2,
                   "use_identity_as_username has no effect on this listener, "
                   "which does not use TLS");
    expect_warning(OPEN "listener 1\ncertfile {dir}/c\nkeyfile {dir}/c\ncafile "
                        "{dir}/c\nuse_identity_as_username true\n",
                   2,
                   "use_identity_as_username implies require_certificate true "
                   "on this listener");
    cr_assert(listener(0)->tls.require_certificate);
    expect_error(OPEN "listener 1\nenable_proxy_protocol 1\n"
                      "use_identity_as_username true\n",
                 2, name);
    expect_error(OPEN "listener 1\nenable_proxy_protocol 2\n"
                      "use_subject_as_username true\n",
                 2, subject);
    expect_fine(OPEN "listener 1\nuse_subject_as_username true\n"
                     "use_subject_as_username false\n");
}
