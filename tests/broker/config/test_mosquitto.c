/* Mosquitto's options: those without effect here, those that cannot be had, and
 * that each of them is known. */
#include "tests/broker/config/config_fixture.h"

TestSuite(config_mosquitto, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

/* mosquitto.conf(5) of 2.1, and what older versions had. */
static const char *const names[] = {
    "accept_protocol_versions",
    "acl_file",
    "address",
    "addresses",
    "allow_anonymous",
    "allow_duplicate_messages",
    "allow_zero_length_clientid",
    "auth_opt_x",
    "auth_plugin",
    "auth_plugin_deny_special_chars",
    "auto_id_prefix",
    "autosave_interval",
    "autosave_on_changes",
    "bind_address",
    "bind_interface",
    "bridge_alpn",
    "bridge_attempt_unsubscribe",
    "bridge_bind_address",
    "bridge_cafile",
    "bridge_capath",
    "bridge_certfile",
    "bridge_ciphers",
    "bridge_ciphers_tls1.3",
    "bridge_identity",
    "bridge_insecure",
    "bridge_keyfile",
    "bridge_max_packet_size",
    "bridge_max_topic_alias",
    "bridge_outgoing_retain",
    "bridge_protocol_version",
    "bridge_psk",
    "bridge_receive_maximum",
    "bridge_reload_type",
    "bridge_require_ocsp",
    "bridge_session_expiry_interval",
    "bridge_tcp_keepalive",
    "bridge_tcp_user_timeout",
    "bridge_tls_use_os_certs",
    "bridge_tls_version",
    "cafile",
    "capath",
    "certfile",
    "check_retain_source",
    "ciphers",
    "ciphers_tls1.3",
    "cleansession",
    "clientid",
    "clientid_prefixes",
    "connection",
    "connection_messages",
    "crlfile",
    "dhparamfile",
    "disable_client_cert_date_checks",
    "enable_control_api",
    "enable_proxy_protocol",
    "global_max_clients",
    "global_max_connections",
    "global_plugin",
    "http_dir",
    "idle_timeout",
    "include_dir",
    "keepalive_interval",
    "keyfile",
    "listener",
    "listener_allow_anonymous",
    "listener_auto_id_prefix",
    "local_cleansession",
    "local_clientid",
    "local_password",
    "local_username",
    "log_dest",
    "log_facility",
    "log_timestamp",
    "log_timestamp_format",
    "log_type",
    "max_connections",
    "max_inflight_bytes",
    "max_inflight_messages",
    "max_keepalive",
    "max_packet_size",
    "max_qos",
    "max_queued_bytes",
    "max_queued_messages",
    "max_topic_alias",
    "max_topic_alias_broker",
    "maximum_qos",
    "memory_limit",
    "message_size_limit",
    "mount_point",
    "notification_topic",
    "notifications",
    "notifications_local_only",
    "packet_buffer_size",
    "password",
    "password_file",
    "per_listener_settings",
    "persistence",
    "persistence_file",
    "persistence_location",
    "persistent_client_expiration",
    "pid_file",
    "plugin",
    "plugin_load",
    "plugin_opt_x",
    "plugin_use",
    "port",
    "protocol",
    "proxy_protocol_v2_require_tls",
    "psk_file",
    "psk_hint",
    "queue_qos0_messages",
    "remote_clientid",
    "remote_password",
    "remote_username",
    "require_certificate",
    "restart_timeout",
    "retain_available",
    "retain_expiry_interval",
    "retained_persistence",
    "retry_interval",
    "round_robin",
    "set_tcp_nodelay",
    "socket_domain",
    "start_type",
    "store_clean_interval",
    "sys_interval",
    "threshold",
    "tls_engine",
    "tls_engine_kpass_sha1",
    "tls_keyform",
    "tls_version",
    "topic",
    "try_private",
    "upgrade_outgoing_qos",
    "use_identity_as_username",
    "use_subject_as_username",
    "use_username_as_clientid",
    "user",
    "username",
    "websockets_headers_size",
    "websockets_log_level",
    "websockets_origin",
};

Test(config_mosquitto, every_option_is_known)
{
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        (void)load_one(names[i], "x");
        cr_assert_null(strstr(errors, "unknown option"), "%s", errors);
    }
}

Test(config_mosquitto, options_without_effect_are_accepted_with_a_warning)
{
    static const char *const ignored[] = {"autosave_interval",
                                          "autosave_on_changes",
                                          "packet_buffer_size",
                                          "persistence_file",
                                          "retain_expiry_interval",
                                          "retry_interval",
                                          "set_tcp_nodelay",
                                          "store_clean_interval",
                                          "websockets_headers_size",
                                          "websockets_log_level",
                                          "http_dir",
                                          "tls_engine",
                                          "tls_engine_kpass_sha1"};
    for (size_t i = 0; i < sizeof(ignored) / sizeof(ignored[0]); i++) {
        cr_assert_eq(load_one(ignored[i], "1 2"), 0);
        char *want =
            mem_printf("%s:1: warning: %s has no effect: ", path, ignored[i]);
        cr_assert_eq(strncmp(errors, want, strlen(want)), 0, "%s", errors);
        mem_free(want);
    }
}

Test(config_mosquitto, a_switch_that_is_always_one_way_warns_of_the_other)
{
    static const struct {
        const char *name;
        bool is;
        const char *why;
    } all[] = {
        {"allow_duplicate_messages", false,
         "a client receives a message once, even if several of its "
         "subscriptions match"},
        {"auth_plugin_deny_special_chars", true,
         "a user name or client id that contains + or # never matches an ACL "
         "pattern"},
        {"check_retain_source", false,
         "the publisher is authorized once, on publish, and the subscriber on "
         "every delivery"},
        {"enable_control_api", false,
         "use the HTTP API (admin_listener) instead of $CONTROL"},
        {"persistence", true, "the store is always on disk"},
        {"queue_qos0_messages", false,
         "QoS 0 messages are not queued for offline clients"},
        {"retained_persistence", true, "the store is always on disk"},
        {"upgrade_outgoing_qos", false,
         "a message is delivered at the lower of its own QoS and the "
         "subscription's"},
    };
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
        cr_assert_eq(load_one(all[i].name, all[i].is ? "true" : "false"), 0);
        cr_assert_str_empty(errors);
        const char *other = all[i].is ? "false" : "true";
        char *text = mem_printf("%s %s\n", all[i].name, other);
        char *want = mem_printf("%s %s has no effect: %s", all[i].name, other,
                                all[i].why);
        expect_warning(text, 1, want);
        mem_free(text);
        mem_free(want);
        cr_assert_eq(load_one(all[i].name, "maybe"), ERR_SYNTAX);
    }
}

Test(config_mosquitto, bridges_are_a_plugin_with_a_listener_of_its_own)
{
    write_file("a", "");
    expect_fine("listener 1883\nallow_anonymous true\nacl_file {dir}/a\n"
                "persistence_location /srv/avocet\n"
                "connection cloud\naddress example.org\ntopic # both 0\n"
                "connection other\naddress example.com:8883\n"
                "bridge_cafile /none\n");
    cr_assert_eq(config.listener_count, 2);
    const struct listener_options *l = &config.listeners[1];
    cr_assert_eq(l->port, 0);
    cr_assert_str_eq(l->address, "/srv/avocet/bridge.sock");
    cr_assert_eq(config.realm_count, 2);
    cr_assert_eq(config.listeners[0].policy.realm, 0);
    cr_assert_eq(l->policy.realm, 1);
    cr_assert_eq(config.realms[0].plugin_count, 1);
    cr_assert_str_eq(config.realms[0].plugins[0].plugin, "acl-file");
    cr_assert_eq(config.realms[1].plugin_count, 1);
    const struct plugin_spec *bridge = &config.realms[1].plugins[0];
    cr_assert_str_eq(bridge->plugin, "bridge");
    cr_assert_eq(bridge->option_count, 7);
    cr_assert_str_eq(bridge->options[0].value, l->address);
    cr_assert_str_eq(bridge->options[3].name, "topic");
    cr_assert_str_eq(bridge->options[3].value, "# both 0");
    cr_assert_eq(load("topic a/# out\n"), ERR_SYNTAX);
    cr_assert_not_null(strstr(errors, "a connection line"), "%s", errors);
}

Test(config_mosquitto, mosquittos_plugins_are_refused_with_their_replacement)
{
    expect_error(
        "plugin /usr/lib/mosquitto_topic_modification.so\n", 1,
        "plugin: mosquitto_topic_modification.so is a Mosquitto plugin, which "
        "Avocet cannot load; use 'plugin rewrite' instead");
    cr_assert_eq(load("global_plugin /lib/mosquitto_dynamic_security.so\n"),
                 ERR_SYNTAX);
    cr_assert_not_null(strstr(errors, "avocetctl import dynamic-security"));
    cr_assert_eq(load("auth_plugin /mosquitto/go-auth.so\n"), ERR_SYNTAX);
    cr_assert_not_null(strstr(errors, "'plugin http'"));
}
