/* Files as Mosquitto's users write them and as editors save them. */
#include "tests/broker/config/config_fixture.h"

#include "base/log.h"

static void setup(void)
{
    config_setup();
    write_file("f", "");
}

TestSuite(config_compatibility, .init = setup, .fini = config_teardown,
          .timeout = 60);

#define OPEN "allow_anonymous true\n"

static void expect_mention(const char *text, int rc, const char *words)
{
    cr_assert_eq(load(text), rc, "%s: %s", text, errors);
    cr_assert_not_null(strstr(errors, words), "%s: %s", text, errors);
}

/* ---- the file */
Test(config_compatibility, byte_order_marks_and_line_ends)
{
    static const char *const files[] = {
        "\xEF\xBB\xBFuser a\r\n\r\nmax_keepalive 7\r\n",
        "\xEF\xBB\xBF# comment\ruser a\rmax_keepalive 7",
        ("\xC2\xA0user\xC2\xA0"
         "a\xC2\xA0\nMAX_KeepAlive\t7\n")};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        expect_fine(files[i]);
        cr_assert_str_eq(config.user, "a");
        cr_assert_eq(config.limits.keep_alive_max, 7);
    }
    expect_error("user a\r\n\r\nnonsense 1\r\n", 3,
                 "unknown option 'nonsense'");
}

Test(config_compatibility, utf16_as_powershell_writes_it)
{
    FILE *f = fopen(path, "we");
    cr_assert_not_null(f);
    fputs("\xFF\xFE", f);
    for (const char *c = "user a\r\n"; *c != '\0'; c++) {
        fputc(*c, f);
        fputc(0, f);
    }
    cr_assert_eq(fclose(f), 0);
    cr_assert_eq(load_file(path), 0, "%s", errors);
    cr_assert_str_eq(config.user, "a");
}

Test(config_compatibility, an_endless_file_is_refused)
{
    cr_assert_eq(load_file("/dev/zero"), ERR_SYNTAX);
    cr_assert_not_null(strstr(errors, "larger than 16 MiB"));
}

Test(config_compatibility, letter_case_matters_only_in_names_and_paths)
{
    expect_fine("Listener 1\nProtocol WebSockets\nAllow_Anonymous "
                "True\nlog_type Error, WARNING\nretain_available 0\nplugin "
                "acl-file\nPlugin_Opt_Key Value\n");
    cr_assert_eq(config.listeners[0].protocol, LISTENER_WEBSOCKETS);
    cr_assert(config.listeners[0].policy.anonymous);
    cr_assert_not(config.retain_available);
    cr_assert_eq(config.log_mask,
                 LOG_MASK(LOG_LEVEL_ERROR) | LOG_MASK(LOG_LEVEL_WARNING));
    cr_assert_str_eq(config.realms[0].plugins[0].options[0].name, "Key");
    cr_assert_str_eq(config.realms[0].plugins[0].options[0].value, "Value");
}

Test(config_compatibility, an_equals_sign_is_named_and_never_part_of_a_path)
{
    expect_mention("persistence_location = /srv\n", ERR_SYNTAX, "not with '='");
    expect_mention("remote_password=sesame\n", ERR_SYNTAX, "not with '='");
    cr_assert_null(strstr(errors, "sesame"));
}

Test(config_compatibility, comments_may_follow_paths_and_lists)
{
    expect_fine(
        "listener 1\npassword_file {dir}/f # users\nmount_point a/ "
        "#site\naccept_protocol_versions 4, 5 # new\npersistence_location "
        "/srv/a\t# data\nshared_group $share/g/jobs/# grace_s=1 # workers\n");
    cr_assert_str_eq(config.data_dir, "/srv/a");
    cr_assert_str_eq(config.listeners[0].policy.mount_point, "a/");
    cr_assert_str_eq(config.groups[0].setting, "shared_group/g/jobs/#");
}

/* Stored data must be found under the name with which it was created. */
Test(config_compatibility, a_hash_stays_in_an_existing_path_and_a_cluster_name)
{
    make_dir("data # 1");
    expect_fine("persistence_location {dir}/data # 1\n");
    cr_assert_str_eq(strrchr(config.data_dir, '/'), "/data # 1");
    expect_mention("cluster_name a # b\n", 0, "part of the value");
    cr_assert_str_eq(config.cluster_name, "a # b");
}

/* ---- numbers */
Test(config_compatibility, every_spelling_of_no_limit)
{
    static const char *const spellings[] = {"0", "-1", "unlimited"};
    for (size_t i = 0; i < sizeof spellings / sizeof *spellings; i++) {
        cr_assert_eq(setenv("N", spellings[i], 1), 0);
        expect_fine(OPEN
                    "listener 1\nmax_connections ${N}\nmax_queued_messages "
                    "${N}\nmax_inflight_messages ${N}\nmax_packet_size "
                    "${N}\nmax_subscriptions ${N}\n");
        cr_assert_eq(config.listeners[0].connections_max, 0);
        cr_assert_eq(config.limits.queued_max, 0);
        cr_assert_eq(config.limits.inflight_max, 0);
        cr_assert_eq(config.limits.packet_size_max, CONFIG_PACKET_SIZE_MAX);
        cr_assert_eq(config.limits.subscriptions_max, UINT32_MAX);
    }
    expect_mention("node_id -1\n", ERR_SYNTAX, "from 1 to 63");
}

Test(config_compatibility, sizes_and_durations_have_units)
{
    expect_fine(
        "max_packet_size 1MB\nmax_queued_bytes 64 KiB # each\nmemory_limit "
        "1.5G\nmax_keepalive 1h30m\nconnect_timeout 2s\n");
    cr_assert_eq(config.limits.packet_size_max, 1000000);
    cr_assert_eq(config.limits.queued_bytes_max, 65536);
    cr_assert_eq(config.memory_limit, UINT64_C(3) << 29);
    cr_assert_eq(config.limits.keep_alive_max, 5400);
    cr_assert_eq(config.limits.connect_timeout_ms, 2000);
    expect_mention("sys_interval 500ms\n", ERR_SYNTAX,
                   "whole number of seconds");
}

Test(config_compatibility, the_cluster_stores_plain_numbers)
{
    static const char *const cases[][3] = {
        {"max_queue_disk", "2GB", "2000000000"},
        {"max_retained_messages", "-1", "0"},
        {"global_max_clients", "0", "-1"},
        {"connect_timeout", "3s", "3000"},
        {"connection_messages", "TRUE", "true"},
        {"persistent_client_expiration", "1h30m", "5400s"}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct buf out = {0};
        config_normalize(bytes_str(cases[i][0]), bytes_str(cases[i][1]), &out);
        cr_assert(bytes_equal_str(buf_bytes(&out), cases[i][2]), "%s",
                  cases[i][0]);
        buf_close(&out);
    }
}

Test(config_compatibility, limits_that_cannot_be_met_warn)
{
    expect_warning(
        "max_packet_size 268435455\n", 1,
        "max_packet_size 268435455 is above the maximum; using 16000000 bytes");
    cr_assert_eq(config.limits.packet_size_max, 16000000);
    expect_mention("message_size_limit 268435455\n", 0,
                   "limited to 16000000 bytes");
    expect_mention("memory_limit 1000\n", 0, "below the minimum");
    cr_assert_eq(config.memory_limit, CONFIG_MEMORY_LIMIT_MIN);
}

Test(config_compatibility, a_written_limit_is_not_adapted)
{
    expect_fine("enforce_receive_maximum true\n");
    cr_assert_not(config.limits.receive_max_qos2_only);
    cr_assert(config.limits.inflight_adaptive);
    char error[256];
    cr_assert_eq(config_share(&config, bytes_str("max_inflight_messages"),
                              bytes_str("20"), error),
                 0);
    cr_assert_not(config.limits.inflight_adaptive);
}

/* ---- the default listener */
Test(config_compatibility, default_values_before_a_listener_open_nothing)
{
    expect_fine("max_connections -1\nrequire_certificate false\nprotocol "
                "mqtt\nlistener 1\n" OPEN);
    cr_assert_eq(config.listener_count, 1);
    expect_mention("max_topic_alias 5\nlistener 1\n" OPEN, 0, "has no effect");
    cr_assert_eq(config.listener_count, 1);
}

Test(config_compatibility, other_values_open_port_1883)
{
    expect_mention(
        OPEN "certfile {dir}/f\nkeyfile {dir}/f\nlistener 9001\n", 0,
        "conf:2: warning: certfile precedes the first listener line");
    cr_assert_eq(config.listener_count, 2);
    cr_assert_not(config.listeners[0].tls.enabled);
    cr_assert_eq(config.listeners[1].port, 1883);
    cr_assert(config.listeners[1].tls.enabled);
    expect_mention(OPEN "max_connections 5\nlistener 1883\n", ERR_SYNTAX,
                   "move it after a listener line");
}

Test(config_compatibility, without_any_listener_they_apply_to_the_local_one)
{
    expect_mention("max_connections 5\n", 0, "only clients on this host");
    cr_assert_str_eq(config.listeners[0].address, "127.0.0.1");
    cr_assert_eq(config.listeners[0].connections_max, 5);
}

Test(config_compatibility, a_port_line_does_not_end_a_listeners_section)
{
    expect_mention(OPEN "listener 1\nport 2\nprotocol websockets\n", 0,
                   "applies to the preceding listener line");
    cr_assert_eq(config.listeners[0].protocol, LISTENER_WEBSOCKETS);
    cr_assert_eq(config.listeners[1].protocol, LISTENER_MQTT);
    expect_mention(OPEN
                   "listener 1\nport 2\ncertfile {dir}/f\nkeyfile {dir}/f\n",
                   ERR_SYNTAX, "certfile is ambiguous");
    expect_mention("per_listener_settings true\nlistener 1\nport 2\n" OPEN,
                   ERR_SYNTAX, "allow_anonymous is ambiguous");
    expect_fine("listener 1\nport 2\n" OPEN "listener 3\nmax_qos 1\n");
}

Test(config_compatibility, access_options_before_a_listener_never_open_it)
{
    expect_mention(
        "per_listener_settings true\nallow_anonymous false\nlistener 1 "
        "127.0.0.1\n" OPEN "listener 2 127.0.0.1\n",
        0, "allow_anonymous has no effect before the first listener");
    cr_assert_eq(config.listener_count, 2);
    cr_assert(config.listeners[0].policy.anonymous);
    cr_assert_not(config.listeners[1].policy.anonymous);
    expect_mention("per_listener_settings true\npassword_file "
                   "{dir}/f\nlistener 1 127.0.0.1\n",
                   0, "opens another listener on port 1883");
    cr_assert_not(config.listeners[0].policy.anonymous);
    cr_assert_not(config.listeners[1].policy.anonymous);
    cr_assert_eq(config.realms[1].plugin_count, 1);
}

Test(config_compatibility, listeners_share_a_port_and_keep_apart_on_reload)
{
    expect_fine(OPEN "listener 1\nsocket_domain ipv4\nmax_qos 0\nlistener "
                     "1\nsocket_domain ipv6\n");
    struct config running = config;
    config_init(&config);
    expect_fine(OPEN "listener 1\nsocket_domain ipv6\nmax_qos 1\n");
    config_align(&config, &running);
    cr_assert_eq(config.listeners[0].policy.qos_max, 0);
    cr_assert_eq(config.listeners[1].policy.qos_max, 1);
    config_close(&running);
}

/* ---- the rest */
Test(config_compatibility, clientid_prefixes_does_not_apply_to_the_bridge)
{
    expect_fine(
        "listener 1\n" OPEN
        "clientid_prefixes secure-\nconnection a\naddress b\ntopic # out\n");
    cr_assert_str_eq(config.listeners[0].policy.required_id_prefix, "secure-");
    cr_assert_str_empty(config.listeners[1].policy.required_id_prefix);
}

Test(config_compatibility, mosquittos_database_is_pointed_out)
{
    expect_fine("persistence_location {dir}/\n");
    expect_mention("persistence_location {dir}/\npersistence_file f\n", 0,
                   "/f are not loaded; import them");
    write_file("mosquitto.db", "");
    expect_mention("persistence_location {dir}\n", 0, "import mosquitto-db /");
    cr_assert_eq(chdir(dir), 0);
    expect_mention("persistence true\n", 0, "./mosquitto.db");
}
