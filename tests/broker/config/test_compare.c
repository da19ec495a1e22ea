/* A reload: what is warned of, and what the broker gets. */
#include "tests/broker/config/config_fixture.h"

static struct config running;

static void setup(void)
{
    config_setup();
    write_file("a", "");
    write_file("b", "");
    write_file("c", "");
}

static void teardown(void)
{
    config_close(&running);
    config_teardown();
}

TestSuite(config_compare, .init = setup, .fini = teardown, .timeout = 60);

/* Loads both. */
static void load_both(const char *was, const char *is)
{
    cr_assert_eq(load(was), 0, "%s", errors);
    config_close(&running);
    running = config;
    config_init(&config);
    cr_assert_eq(load(is), 0, "%s", errors);
}

static void expect_warnings(const char *was, const char *is, const char *want)
{
    load_both(was, is);
    char *said = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&said, &len);
    size_t count = config_compare(&running, &config, out);
    cr_assert_eq(fclose(out), 0);
    cr_assert_str_eq(said, want);
    size_t lines = 0;
    for (const char *at = said; (at = strchr(at, '\n')) != NULL; at++) {
        lines++;
    }
    cr_assert_eq(count, lines);
    free(said);
}

#define OPEN "allow_anonymous true\n"

Test(config_compare, nothing_is_said_of_the_same)
{
    const char *text = OPEN "listener 1883 127.0.0.1\nlistener 1884\n"
                            "node_id 3\ncluster_listener a:1\n"
                            "cluster_node 3 a:1\nuser u\nworker_threads 2\n";
    expect_warnings(text, text, "");
}

Test(config_compare, what_can_change_is_not_warned_of)
{
    expect_warnings(
        OPEN "listener 1883\n",
        "listener 1883\nmax_qos 1\nmax_topic_alias 5\n"
        "allow_anonymous false\nuse_username_as_clientid true\n"
        "accept_protocol_versions 5\nretain_available false\n"
        "max_queued_messages 5\nlog_type all\nlog_dest stdout\n"
        "password_file {dir}/a\nconnect_rate 7\nsys_interval 5\n"
        "persistent_client_expiration 1d\nglobal_max_connections 5\n",
        "");
}

Test(config_compare, each_option_of_the_start_is_warned_of)
{
    static const struct {
        const char *name, *value;
    } options[] = {{"admin_host", "a b"},
                   {"admin_listener", "a:1"},
                   {"busy_poll", "5"},
                   {"cluster_advertise", "a:1"},
                   {"cluster_election_timeout", "501"},
                   {"cluster_feature_level", "9"},
                   {"cluster_heartbeat", "51"},
                   {"cluster_lease", "1501"},
                   {"cluster_name", "x"},
                   {"gather_interval", "5"},
                   {"global_max_clients", "5"},
                   {"max_delayed_messages", "5"},
                   {"max_retained_bytes", "5"},
                   {"max_retained_messages", "5"},
                   {"max_shared_queue_messages", "5"},
                   {"node_id", "5"},
                   {"node_name", "x"},
                   {"persistence_location", "/x"},
                   {"pid_file", "/x"},
                   {"storage_map_size", "99999999"},
                   {"user", "x"},
                   {"worker_threads", "5"}};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        char *text = mem_printf("%s %s\n", options[i].name, options[i].value);
        char *want =
            mem_printf("%s has changed; restart the node to apply the change\n",
                       options[i].name);
        expect_warnings("", text, want);
        expect_warnings(text, "", want);
        mem_free(text);
        mem_free(want);
    }
}

Test(config_compare, secrets_may_change_but_not_come_or_go)
{
    const char *one = "cluster_secret_file {dir}/a\n";
    const char *switched = "the cluster secret (cluster_secret_file) was "
                           "enabled or disabled; restart the node to apply the "
                           "change\n";
    expect_warnings(one,
                    "cluster_secret_file {dir}/a\n"
                    "cluster_secondary_secret_file {dir}/a\n",
                    "");
    expect_warnings("", one, switched);
    expect_warnings(one, "", switched);
    expect_warnings("", "admin_password_file {dir}/a\n", "");
    expect_warnings("admin_password_file {dir}/a\n", "",
                    "admin_password_file was removed; its password stays valid "
                    "on this node until it restarts\n");
}

Test(config_compare, the_nodes_are_those_of_the_first_start)
{
    expect_warnings("cluster_listener a:1\ncluster_node 1 a:1\n",
                    "cluster_listener a:1\ncluster_node 1 a:1\n"
                    "cluster_node 2 a:2\n",
                    "cluster_node lines have changed; a listed node joins when "
                    "it starts empty, and 'avocetctl cluster leave' removes "
                    "one\n");
    config_align(&config, &running);
    cr_assert_eq(config.member_count, 1);
}

Test(config_compare, listeners_neither_come_nor_go)
{
    expect_warnings(
        OPEN "listener 1883\nlistener 1884\nlistener 0 /run/a\n",
        OPEN "listener 1885\nlistener 1884\n"
             "listener 1884 127.0.0.1\n",
        "listener tcp:default was removed; it stays open with its previous "
        "settings until the node restarts\n"
        "listener unix:a was removed; it stays open with its previous settings "
        "until the node restarts\n"
        "listener tcp:default was added; restart the node to open it\n"
        "listener tcp:1884-2 was added; restart the node to open it\n");
}

#define CHANGED(option)                                                        \
    "listener tcp:default: " option                                            \
    " has changed; restart the node to apply the change\n"

Test(config_compare, what_a_socket_was_made_with_stays)
{
    expect_warnings(
        OPEN "listener 1883\n",
        OPEN "listener 1883\nbind_interface lo\nenable_proxy_protocol 2\n"
             "proxy_protocol_v2_require_tls true\nmax_connections 5\n"
             "mount_point a/\nprotocol websockets\nsocket_domain ipv4\n"
             "websockets_path /x\nwebsockets_origin y\n"
             "certfile {dir}/a\nkeyfile {dir}/b\n",
        CHANGED("bind_interface") CHANGED("enable_proxy_protocol")
            CHANGED("max_connections") CHANGED("mount_point")
                CHANGED("protocol") CHANGED("proxy_protocol_v2_require_tls")
                    CHANGED("socket_domain") CHANGED("the use of TLS")
                        CHANGED("websockets_origin")
                            CHANGED("websockets_path"));
    config_align(&config, &running);
    const struct listener_options *l = &config.listeners[0];
    cr_assert_null(l->interface);
    cr_assert_eq(l->proxy, 0);
    cr_assert_not(l->proxy_requires_tls);
    cr_assert_eq(l->connections_max, 0);
    cr_assert_null(l->policy.mount_point);
    cr_assert_eq(l->protocol, LISTENER_MQTT);
    cr_assert_eq(l->family, 0);
    cr_assert_not(l->tls.enabled);
    cr_assert_null(l->tls.certfile);
    cr_assert_null(l->ws_path);
    cr_assert_null(l->ws_origins);
    cr_assert_str_eq(l->name, "tcp:default");
}

#define NODES_TLS                                                              \
    "cluster_certfile {dir}/a\ncluster_keyfile {dir}/a\n"                      \
    "cluster_cafile {dir}/a\n"
#define ADMIN_TLS "admin_certfile {dir}/a\nadmin_keyfile {dir}/a\n"

Test(config_compare, certificates_change_but_not_whether_there_are_any)
{
    expect_warnings(NODES_TLS ADMIN_TLS,
                    "cluster_certfile {dir}/b\ncluster_keyfile {dir}/b\n"
                    "cluster_cafile {dir}/b\n"
                    "admin_certfile {dir}/b\nadmin_keyfile {dir}/b\n",
                    "");
    config_align(&config, &running);
    cr_assert_not_null(strstr(config.cluster_certfile, "/b"));
    cr_assert_not_null(strstr(config.admin_keyfile, "/b"));
    expect_warnings("", NODES_TLS ADMIN_TLS,
                    "TLS between nodes (cluster_certfile) was enabled or "
                    "disabled; restart the node to apply the change\n"
                    "TLS for the HTTP API (admin_certfile) was enabled or "
                    "disabled; restart the node to apply the change\n");
    config_align(&config, &running);
    cr_assert_null(config.cluster_certfile);
    cr_assert_null(config.cluster_cafile);
    cr_assert_null(config.admin_keyfile);
}

/* ---- what the broker gets */
Test(config_compare, listeners_stay_in_their_order_with_new_policies)
{
    load_both(OPEN "listener 1\nmount_point m/\nlistener 2\nlistener 3\n"
                   "max_qos 1\n",
              "listener 4\nlistener 3\nmax_qos 0\n"
              "listener_allow_anonymous false\nallow_anonymous true\n"
              "listener 1\nmax_topic_alias 99\nmount_point n/\n");
    config_align(&config, &running);
    cr_assert_eq(config.listener_count, 3);
    cr_assert_eq(config.listeners[0].port, 1);
    cr_assert_str_eq(config.listeners[0].name, "tcp:default");
    cr_assert_eq(config.listeners[0].policy.topic_alias_max, 99);
    cr_assert_str_eq(config.listeners[0].policy.mount_point, "m/");
    cr_assert_eq(config.listeners[1].port, 2); /* gone: as it was */
    cr_assert(config.listeners[1].policy.anonymous);
    cr_assert_eq(config.listeners[2].port, 3);
    cr_assert_str_eq(config.listeners[2].name, "tcp:3");
    cr_assert_eq(config.listeners[2].policy.qos_max, 0);
    cr_assert_not(config.listeners[2].policy.anonymous);
    cr_assert_eq(config.realm_count, 1);
}

static const char *file_of(const struct config *c, size_t listener)
{
    unsigned realm = c->listeners[listener].policy.realm;
    cr_assert_lt(realm, c->realm_count);
    const struct plugin_realm *r = &c->realms[realm];
    if (r->plugin_count == 0) {
        return "none";
    }
    return strrchr(r->plugins[0].options[0].value, '/') + 1;
}

/* A listener that is gone never stands open because its file is. */
Test(config_compare, each_listener_gets_its_own_realm)
{
    load_both("per_listener_settings true\n"
              "listener 1\npassword_file {dir}/a\n"
              "listener 2\npassword_file {dir}/b\n"
              "listener 3\nallow_anonymous true\n",
              "per_listener_settings true\n"
              "listener 3\npassword_file {dir}/c\n"
              "listener 4\nallow_anonymous true\n"
              "listener 1\npassword_file {dir}/b\n");
    config_align(&config, &running);
    cr_assert_eq(config.realm_count, 3);
    cr_assert_str_eq(file_of(&config, 0), "b");
    cr_assert_str_eq(file_of(&config, 1), "b");
    cr_assert_str_eq(file_of(&config, 2), "c");
    cr_assert_not(config.listeners[1].policy.anonymous);
    cr_assert_not(config.listeners[2].policy.anonymous);
}

Test(config_compare, realms_can_become_one_and_part_again)
{
    load_both("per_listener_settings true\n"
              "listener 1\npassword_file {dir}/a\n"
              "listener 2\npassword_file {dir}/b\n",
              "password_file {dir}/c\nlistener 2\nlistener 1\n");
    config_align(&config, &running);
    cr_assert_eq(config.realm_count, 1);
    cr_assert_str_eq(file_of(&config, 0), "c");
    cr_assert_str_eq(file_of(&config, 1), "c");
    load_both("password_file {dir}/c\nlistener 1\nlistener 2\n",
              "per_listener_settings true\n"
              "listener 2\npassword_file {dir}/b\n");
    config_align(&config, &running);
    cr_assert_eq(config.realm_count, 2);
    cr_assert_str_eq(file_of(&config, 0), "c"); /* not 2's, the only one */
    cr_assert_str_eq(file_of(&config, 1), "b");
}

/* Nor because the others have no file any more. */
Test(config_compare, a_listener_that_is_gone_keeps_who_decides_about_it)
{
    load_both(OPEN "acl_file {dir}/a\nlistener 1\nlistener 2\n",
              OPEN "listener 1 127.0.0.1\nlistener 2\n");
    config_align(&config, &running);
    cr_assert_eq(config.listeners[0].port, 1);
    cr_assert(config.listeners[0].policy.anonymous);
    cr_assert_str_eq(file_of(&config, 0), "a");
    cr_assert_str_eq(file_of(&config, 1), "none");
    /* and keeps it when the file is read again */
    config_close(&running);
    running = config;
    config_init(&config);
    cr_assert_eq(load(OPEN "listener 2\n"), 0, "%s", errors);
    config_align(&config, &running);
    cr_assert_str_eq(file_of(&config, 0), "a");
    cr_assert_str_eq(file_of(&config, 1), "none");
}

#define BRIDGE(name) "connection " name "\naddress a\ntopic # out\n"

Test(config_compare, bridges_keep_a_realm_of_their_own)
{
    load_both("password_file {dir}/a\nlistener 1\n" BRIDGE("one"),
              "password_file {dir}/b\nlistener 1\n" BRIDGE("two"));
    config_align(&config, &running);
    cr_assert_eq(config.realm_count, 2);
    cr_assert_str_eq(file_of(&config, 0), "b");
    cr_assert_eq(config.listeners[1].policy.realm, 1);
    const struct plugin_spec *bridge = &config.realms[1].plugins[0];
    cr_assert_str_eq(bridge->options[1].value, "two");
    /* its listener stays until the next start, but nobody bridges */
    load_both("password_file {dir}/a\nlistener 1\n" BRIDGE("one"),
              "password_file {dir}/a\nlistener 1\n");
    config_align(&config, &running);
    cr_assert_eq(config.realm_count, 1);
    cr_assert_eq(config.listeners[1].policy.realm, 0);
    /* and one that is new waits for its listener */
    load_both("password_file {dir}/a\nlistener 1\n",
              "password_file {dir}/a\nlistener 1\n" BRIDGE("one"));
    config_align(&config, &running);
    cr_assert_eq(config.realm_count, 1);
}

#define CERTS(cert) "certfile {dir}/" cert "\nkeyfile {dir}/b\n"

Test(config_compare, certificates_change_but_tls_is_never_switched_off)
{
    load_both(OPEN "listener 1\n" CERTS("a") "listener 2\n" CERTS("a"),
              OPEN "listener 1\n" CERTS("c") "listener 2\nmax_qos 1\n");
    config_align(&config, &running);
    cr_assert(config.listeners[0].tls.enabled);
    cr_assert_str_eq(strrchr(config.listeners[0].tls.certfile, '/'), "/c");
    cr_assert(config.listeners[1].tls.enabled);
    cr_assert_str_eq(strrchr(config.listeners[1].tls.certfile, '/'), "/a");
    cr_assert_eq(config.listeners[1].policy.qos_max, 1);
    cr_assert_str_eq(config.listeners[1].name, "ssl:2");
}

Test(config_compare, what_cannot_change_keeps_its_value)
{
    load_both("user one\nworker_threads 3\n",
              "user two\npid_file /x\nworker_threads 4\nmax_keepalive 9\n");
    config_align(&config, &running);
    cr_assert_str_eq(config.user, "one");
    cr_assert_null(config.pid_file);
    cr_assert_eq(config.worker_threads, 3);
    cr_assert_eq(config.limits.keep_alive_max, 9);
}

Test(config_compare, what_was_aligned_is_the_same)
{
    load_both(OPEN "listener 1\n" CERTS(
                  "a") "tls_sni x {dir}/a {dir}/b\n"
                       "websockets_origin a\nprotocol websockets\nuser one\n",
              OPEN "listener 2\nplugin_load p acl-file\nplugin_use p\n");
    config_align(&config, &running);
    char *said = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&said, &len);
    cr_assert_eq(config_compare(&running, &config, out), 0);
    cr_assert_eq(fclose(out), 0);
    cr_assert_str_empty(said);
    free(said);
    cr_assert_eq(config.listeners[0].tls.name_count, 1);
    cr_assert_neq(config.listeners[0].tls.names,
                  running.listeners[0].tls.names);
}

Test(config_compare, changed_policies_of_groups_need_no_restart)
{
    expect_warnings("shared_group $share/a/b\n", "shared_group $share/a/b\n",
                    "");
    expect_warnings("shared_group $share/a/b\n",
                    "shared_group $share/a/b grace_s=1\n", "");
}
