#include "tests/broker/config/config_fixture.h"

#include "base/log.h"
#include "base/log_syslog.h"

#include <inttypes.h>

TestSuite(config, .init = config_setup, .fini = config_teardown, .timeout = 60);

/* ---- defaults */
Test(config, without_a_file_only_this_machine_is_served)
{
    expect_fine("# nothing\n\n   \n\t# indented\n");
    cr_assert_eq(config.listener_count, 1);
    const struct listener_options *l = &config.listeners[0];
    cr_assert_str_eq(l->address, "127.0.0.1");
    cr_assert_str_eq(l->name, "tcp:default");
    cr_assert_eq(l->port, 1883);
    cr_assert_eq(l->fd, -1);
    cr_assert_eq(l->connections_max, 0);
    cr_assert_not(l->tls.enabled);
    cr_assert(l->policy.anonymous);
    cr_assert_eq(config.realm_count, 1);
    cr_assert_eq(config.realms[0].plugin_count, 0);
}

Test(config, limits_have_their_documented_defaults)
{
    expect_fine("");
    const struct session_limits *l = &config.limits;
    cr_assert_eq(l->packet_size_max, 16000000);
    cr_assert_eq(l->message_size_max, 0);
    cr_assert_eq(l->receive_max, 100);
    cr_assert_not(l->receive_max_lenient);
    cr_assert(l->receive_max_qos2_only);
    cr_assert(l->inflight_adaptive);
    cr_assert_eq(l->inflight_max, 20);
    cr_assert_eq(l->inflight_bytes_max, 0);
    cr_assert_eq(l->queued_max, 0);
    cr_assert_eq(l->queued_bytes_max, 0);
    cr_assert_eq(l->outbox_bytes_max, 16u << 20);
    cr_assert_eq(l->keep_alive_max, 0);
    cr_assert_eq(l->session_expiry_max, UINT32_MAX);
    cr_assert(l->empty_client_id);
    cr_assert_eq(l->subscriptions_max, 100000);
    cr_assert_eq(l->packet_filters_max, 10000);
    cr_assert_eq(l->topic_levels_max, 128);
    cr_assert_eq(l->topic_length_max, 0);
    cr_assert_eq(l->connect_timeout_ms, 10000);
    cr_assert_eq(l->client_messages_rate, 0);
    cr_assert_eq(l->client_bytes_rate, 0);
    cr_assert_eq(l->connect_rate, 0);
    cr_assert_eq(l->takeover_rate, 0);
    cr_assert_eq(l->connections_max, 0);
    cr_assert_eq(l->address_connections_max, 0);
    cr_assert_eq(l->unauthenticated_max, 0);
    cr_assert_not(l->system_publish);
    cr_assert_null(l->response_information);
    cr_assert_null(l->server_reference);
}

Test(config, listeners_have_their_documented_defaults)
{
    expect_fine("listener 1999\nallow_anonymous false\n");
    const struct session_listener *p = &config.listeners[0].policy;
    cr_assert_eq(p->versions, SESSION_VERSIONS_ALL);
    cr_assert_eq(p->qos_max, 2);
    cr_assert(p->retain_available);
    cr_assert_not(p->username_as_client_id);
    cr_assert_not(p->refuse_empty_client_id);
    cr_assert_str_eq(p->client_id_prefix, "auto-");
    cr_assert_eq(p->topic_alias_max, 10);
    cr_assert_eq(p->topic_alias_broker_max, 10);
    cr_assert_null(p->mount_point);
    cr_assert_eq(config.listeners[0].protocol, LISTENER_MQTT);
    cr_assert_eq(config.listeners[0].family, 0);
    cr_assert_eq(config.listeners[0].proxy, 0);
}

Test(config, the_rest_has_its_documented_defaults)
{
    expect_fine("");
    cr_assert_eq(config.worker_threads, 0);
    cr_assert_eq(config.busy_poll_us, 0);
    cr_assert_eq(config.gather_interval_us, 500);
    cr_assert_eq(config.log_mask, LOG_MASK_DEFAULT);
    cr_assert(config.log_stderr);
    cr_assert_not(config.log_stdout);
    cr_assert_not(config.log_syslog);
    cr_assert_null(config.log_file);
    cr_assert_null(config.log_timestamp_format);
    cr_assert_eq(config.log_facility, LOG_FACILITY_DAEMON);
    cr_assert(config.log_timestamp);
    cr_assert(config.limits.log_connections);
    cr_assert_str_eq(config.data_dir, "/var/lib/avocet");
    cr_assert_eq(config.map_bytes, (size_t)256 << 30);
    cr_assert_eq(config.retained_max, 0);
    cr_assert_eq(config.retained_bytes_max, 0);
    cr_assert_eq(config.delayed_max, 0);
    cr_assert_eq(config.shared_queue_max, 0);
    cr_assert_eq(config.clients_max, 0);
    cr_assert_eq(config.sys_interval_s, 10);
    cr_assert_eq(strncmp(config.node_name, "avocet@", 7), 0);
    cr_assert_gt(strlen(config.node_name), 7);
    cr_assert_eq(config.node_id, 1);
    cr_assert_str_eq(config.cluster_name, "avocet");
    cr_assert_null(config.cluster_listener);
    cr_assert_null(config.cluster_advertise);
    cr_assert_null(config.cluster_secret_file);
    cr_assert_eq(config.member_count, 0);
    cr_assert_not(config.cluster_join);
    cr_assert_eq(config.election_ms, 500);
    cr_assert_eq(config.heartbeat_ms, 50);
    cr_assert_eq(config.lease_ms, 1200);
    cr_assert_null(config.admin_listener);
    cr_assert_null(config.admin_password_file);
    cr_assert_null(config.pid_file);
    cr_assert_null(config.user);
}

/* ---- numbers */
static void expect_stored(const struct number *n, uint64_t v)
{
    char *text =
        mem_printf("%s%s %llu\n", n->before, n->name, (unsigned long long)v);
    expect_fine(text);
    mem_free(text);
    cr_assert_eq(stored(n), v, "%s is %llu", n->name,
                 (unsigned long long)stored(n));
}

static void expect_refused(const struct number *n, const char *value)
{
    char *text = mem_printf("%s%s %s\n", n->before, n->name, value);
    char *quoted = mem_printf("'%s'", value);
    cr_assert_eq(load(text), ERR_SYNTAX, "%s", text);
    cr_assert(strstr(errors, n->name) && strstr(errors, quoted), "%s", errors);
    mem_free(text);
    mem_free(quoted);
}

static void expect_number_refused(const struct number *n, uint64_t v)
{
    char *text = mem_printf("%s%s %" PRIu64 "\n", n->before, n->name, v);
    char *sentence = mem_printf(
        "%s must be %sfrom %" PRIu64 " to %" PRIu64 "%s%s, not '%" PRIu64 "'",
        n->name, n->unit == NULL ? "an integer " : "", n->min, n->max,
        n->unit == NULL ? "" : " ", n->unit == NULL ? "" : n->unit, v);
    expect_error(text, n->before[0] == '\0' ? 1 : 3, sentence);
    mem_free(text);
    mem_free(sentence);
}

static bool is(const struct number *n, const char *name)
{
    return strcmp(n->name, name) == 0;
}

Test(config, numbers_reach_from_their_lowest_to_their_highest)
{
    for (size_t i = 0; i < NUMBERS; i++) {
        expect_stored(&numbers[i], numbers[i].min);
        if (!is(&numbers[i], "message_size_limit")) { /* it warns */
            expect_stored(&numbers[i], numbers[i].max);
        }
    }
}

Test(config, numbers_outside_are_refused)
{
    for (size_t i = 0; i < NUMBERS; i++) {
        if (numbers[i].min > 0 && !is(&numbers[i], "cluster_feature_level") &&
            !is(&numbers[i], "max_subscriptions")) { /* 0: no limit */
            expect_number_refused(&numbers[i], numbers[i].min - 1);
        }
        if (numbers[i].max < UINT64_MAX &&
            !is(&numbers[i], "max_packet_size")) { /* it is clamped */
            expect_number_refused(&numbers[i], numbers[i].max + 1);
        }
        expect_refused(&numbers[i], "18446744073709551616");
    }
}

Test(config, an_earlier_feature_level_is_refused_with_a_remedy)
{
    cr_assert_eq(load("cluster_feature_level 8\n"), ERR_SYNTAX);
    cr_assert_not_null(strstr(errors, "must be an integer from 9 to 10"));
    cr_assert_not_null(strstr(errors, "remove this line"));
}

Test(config, what_is_no_whole_number_is_refused)
{
    for (size_t i = 0; i < NUMBERS; i++) {
        expect_refused(&numbers[i], "many");
        expect_refused(&numbers[i], "-1x");
        expect_refused(&numbers[i], "-");
        expect_refused(&numbers[i], "1,000");
        expect_refused(&numbers[i], "10 000");
        expect_refused(&numbers[i], "1.5");
        expect_refused(&numbers[i], numbers[i].unit == NULL ? "10k" : "10x");
        expect_refused(&numbers[i], "0x10");
    }
}

Test(config, a_refused_number_changes_nothing)
{
    cr_assert_eq(load("max_queued_messages 7x\n"), ERR_SYNTAX);
    cr_assert_eq(config.limits.queued_max, 0);
}

/* As in Mosquitto: any number below 0 is no limit. */
Test(config, some_limits_can_be_lifted_by_a_negative_number)
{
    expect_fine("global_max_clients 5\nglobal_max_connections 6\n"
                "listener 1999\nallow_anonymous true\nmax_connections 7\n");
    cr_assert_eq(config.clients_max, 5);
    cr_assert_eq(config.limits.connections_max, 6);
    cr_assert_eq(config.listeners[0].connections_max, 7);
    expect_fine("global_max_clients 5\nglobal_max_connections 6\n"
                "listener 1999\nallow_anonymous true\nmax_connections 7\n"
                "global_max_clients -1\nglobal_max_connections -20\n"
                "max_connections -1\n");
    cr_assert_eq(config.clients_max, 0);
    cr_assert_eq(config.limits.connections_max, 0);
    cr_assert_eq(config.listeners[0].connections_max, 0);
}

/* ---- true and false */
static const struct {
    const char *name;
    const char *before;
    const bool *at;
    bool turned; /* stored the other way round */
} switches[] = {
    {"allow_system_publish", "", &config.limits.system_publish, false},
    {"allow_zero_length_clientid", "", &config.limits.empty_client_id, false},
    {"refuse_without_quorum", "", &config.limits.refuse_without_quorum, false},
    {"connection_messages", "", &config.limits.log_connections, false},
    {"delayed_history", "", &config.no_delayed_history, true},
    {"enforce_receive_maximum", "", &config.limits.receive_max_lenient, true},
    {"log_timestamp", "", &config.log_timestamp, false},
    {"retain_available", "", &config.listeners[0].policy.retain_available,
     false},
    {"use_username_as_clientid", "allow_anonymous true\nlistener 1999\n",
     &config.listeners[0].policy.username_as_client_id, false},
};

static void expect_switch(size_t i, const char *value, bool stored_as)
{
    char *text =
        mem_printf("%s%s %s\n", switches[i].before, switches[i].name, value);
    expect_fine(text);
    cr_assert_eq(*switches[i].at, stored_as, "%s", text);
    mem_free(text);
}

Test(config, switches_are_true_or_false_and_nothing_else)
{
    for (size_t i = 0; i < sizeof(switches) / sizeof(switches[0]); i++) {
        expect_switch(i, "false", switches[i].turned);
        expect_switch(i, "true", !switches[i].turned);
        const char *before = switches[i].before;
        char *text = mem_printf("%s%s yes\n", before, switches[i].name);
        char *want =
            mem_printf("%s must be true or false, not 'yes'", switches[i].name);
        expect_error(text, before[0] == '\0' ? 1 : 3, want);
        mem_free(text);
        mem_free(want);
    }
}

/* ---- texts */
static const struct {
    const char *name;
    const void *at;
} texts[] = {
    {"cluster_name", &config.cluster_name},
    {"log_timestamp_format", &config.log_timestamp_format},
    {"node_name", &config.node_name},
    {"persistence_location", &config.data_dir},
    {"pid_file", &config.pid_file},
    {"response_information", &config.limits.response_information},
    {"server_reference", &config.limits.server_reference},
    {"user", &config.user},
};

Test(config, a_text_is_the_rest_of_its_line)
{
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        const char *name = texts[i].name;
        cr_assert_eq(load_one(name, "  /a b/c#1 d \t\r"), 0, "%s", errors);
        cr_assert_str_eq(*(char *const *)texts[i].at, "/a b/c#1 d", "%s", name);
    }
}

Test(config, of_two_lines_the_later_holds)
{
    expect_fine("user one\nuser two\nmax_keepalive 0\nmax_keepalive 1\n");
    cr_assert_str_eq(config.user, "two");
    cr_assert_eq(config.limits.keep_alive_max, 1);
}

Test(config, the_expiry_of_delayed_messages_counts_from_firing_or_publishing)
{
    expect_fine("allow_anonymous true\n");
    cr_assert_not(config.limits.delayed_expiry_from_publish);
    expect_fine("delayed_expiry publish\n");
    cr_assert(config.limits.delayed_expiry_from_publish);
    expect_fine("delayed_expiry publish\ndelayed_expiry fire\n");
    cr_assert_not(config.limits.delayed_expiry_from_publish);
    expect_error("delayed_expiry never\n", 1,
                 "delayed_expiry must be publish or fire, not 'never'");
}

Test(config, durations_have_a_unit)
{
    static const struct {
        const char *text;
        uint32_t seconds;
    } good[] = {{"90s", 90},          {"1h", 3600},
                {"2d", 172800},       {"1w", 604800},
                {"3m", 3 * 2592000},  {"1y", 31536000},
                {"136y", 4288896000}, {"1193046h", 4294965600},
                {"1H", 3600},         {"1h30m", 5400},
                {"3min", 180},        {"3 M", 3 * 2592000},
                {"1.5h", 5400},       {"1000y", UINT32_MAX - 1}};
    for (size_t i = 0; i < sizeof(good) / sizeof(good[0]); i++) {
        cr_assert_eq(load_one("persistent_client_expiration", good[i].text), 0,
                     "%s", errors);
        cr_assert_eq(config.limits.session_expiry_max, good[i].seconds, "%s",
                     good[i].text);
    }
    static const char *const bad[][2] = {
        {"5", "without a unit"}, {"h", "not a valid duration"},
        {"0h", "at least 1s"},   {"-1h", "negative"},
        {"1hh", "unknown unit"}, {"99999999999999999999h", "too large"}};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_assert_eq(load_one("persistent_client_expiration", bad[i][0]),
                     ERR_SYNTAX);
        cr_assert_not_null(strstr(errors, bad[i][1]), "%s", errors);
    }
}

/* ---- cluster */
#define THREE_NODES                                                            \
    "cluster_node 1 10.0.0.1:17880\ncluster_node 2 [::1]:17881\n"              \
    "cluster_node 63 host.example:65535\n"

Test(config, a_cluster_is_its_nodes)
{
    expect_fine("node_id 63\ncluster_listener 0.0.0.0:17880\n"
                "cluster_advertise 10.0.0.3:17880\n" THREE_NODES);
    cr_assert_eq(config.member_count, 3);
    cr_assert_eq(config.members[0].id, 1);
    cr_assert(config.members[0].voter);
    cr_assert_str_eq(config.members[0].address, "10.0.0.1:17880");
    cr_assert_str_eq(config.members[1].address, "[::1]:17881");
    cr_assert_eq(config.members[2].id, 63);
    cr_assert_str_eq(config.cluster_listener, "0.0.0.0:17880");
    cr_assert_str_eq(config.cluster_advertise, "10.0.0.3:17880");
}

Test(config, cluster_node_wants_an_id_and_an_address)
{
    expect_error("cluster_node 1\n", 1, "cluster_node requires ID HOST:PORT");
    expect_error("cluster_node 1 host\n", 1,
                 "cluster_node requires ID HOST:PORT, not 'host'");
    expect_error("cluster_node 0 a:1\n", 1,
                 "cluster_node must be an integer from 1 to 63, not '0'");
    expect_error("cluster_node 64 a:1\n", 1,
                 "cluster_node must be an integer from 1 to 63, not '64'");
}

Test(config, an_address_that_is_too_long_names_the_limit)
{
    static const char *const lines[] = {"admin_listener", "cluster_advertise",
                                        "cluster_listener", "cluster_node 1"};
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        char *text = mem_printf("%s %062d:1\n", lines[i], 0);
        char *want = mem_printf("%.*s: the address has 64 bytes, but the limit "
                                "is 63; use a shorter host name",
                                (int)strcspn(lines[i], " "), lines[i]);
        expect_error(text, 1, want);
        mem_free(text);
        mem_free(want);
    }
    char *longest = mem_printf("admin_listener %061d:1\n", 0);
    expect_fine(longest);
    mem_free(longest);
}

Test(config, addresses_are_host_and_port)
{
    static const char *const names[] = {"admin_listener", "cluster_advertise",
                                        "cluster_listener"};
    static const char *const bad[] = {
        "host",
        "host:",
        ":17880",
        "host:0",
        "host:65536",
        "host:17x",
        "host:-1",
        "host: ",
        "17880"};
    for (size_t i = 0; i < 3; i++) {
        for (size_t j = 0; j < sizeof(bad) / sizeof(bad[0]); j++) {
            char *text = mem_printf("%s %s\n", names[i], bad[j]);
            char *want =
                mem_printf("%s must be HOST:PORT, not '%.*s'", names[i],
                           (int)strcspn(bad[j], " "), bad[j]);
            expect_error(text, 1, want);
            mem_free(text);
            mem_free(want);
        }
    }
    expect_fine("admin_listener 127.0.0.1:18083\n");
    cr_assert_str_eq(config.admin_listener, "127.0.0.1:18083");
}

Test(config, a_node_given_twice_is_refused)
{
    cr_assert_eq(load("cluster_listener a:1\ncluster_node 1 a:1\n"
                      "cluster_node 2 a:2\ncluster_node 1 a:3\n"),
                 ERR_SYNTAX);
    cr_assert_str_eq(errors, "cluster_node 1 is defined twice\n");
    cr_assert_eq(load("cluster_listener a:1\ncluster_node 1 a:1\n"
                      "cluster_node 2 a:1\n"),
                 ERR_SYNTAX);
    cr_assert_str_eq(errors, "cluster_node 1 and 2 have the same address\n");
}

Test(config, one_node_too_many_is_refused)
{
    struct buf b = {0};
    for (unsigned i = 0; i <= CLUSTER_NODES_MAX; i++) {
        char *line = mem_printf("cluster_node %u a:%u\n",
                                i % CLUSTER_NODES_MAX + 1, i + 1);
        buf_add(&b, line, strlen(line));
        mem_free(line);
    }
    static const char rest[] = "cluster_listener a:1\n";
    buf_add(&b, rest, sizeof(rest));
    expect_said((const char *)b.data, ERR_SYNTAX,
                "{conf}:64: too many cluster_node lines; the limit is 63\n");
    buf_close(&b);
}

Test(config, the_first_start_needs_this_node_among_the_nodes)
{
    cr_assert_eq(load("node_id 4\ncluster_listener a:1\n" THREE_NODES),
                 ERR_SYNTAX);
    cr_assert_str_eq(errors,
                     "node_id 4 has no cluster_node line; list all initial "
                     "nodes, including this one, or set cluster_join true\n");
    expect_fine("node_id 4\ncluster_listener a:1\ncluster_join true\n");
    cr_assert(config.cluster_join);
}

Test(config, cluster_options_need_the_cluster_listener)
{
    const char *want =
        "cluster_node and cluster_join require cluster_listener HOST:PORT\n";
    cr_assert_eq(load(THREE_NODES), ERR_SYNTAX);
    cr_assert_str_eq(errors, want);
    cr_assert_eq(load("cluster_join true\n"), ERR_SYNTAX);
    cr_assert_str_eq(errors, want);
}

Test(config, a_replica_needs_a_cluster_to_join)
{
    expect_fine("cluster_role voter\n");
    cr_assert_not(config_is_replica(&config));
    expect_fine("cluster_role Replica\ncluster_listener a:1\n" THREE_NODES);
    cr_assert(config_is_replica(&config));
    expect_error("cluster_role replica\n", 1,
                 "cluster_role replica requires cluster_listener, and "
                 "cluster_node lines for the voters or cluster_join true");
    expect_error("cluster_role core\n", 1,
                 "cluster_role must be voter or replica, not 'core'");
}

Test(config, cluster_times_fit_each_other)
{
    cr_assert_eq(load("cluster_listener a:1\ncluster_node 1 a:1\n"
                      "cluster_election_timeout 600\n"),
                 ERR_SYNTAX);
    cr_assert_str_eq(errors, "cluster_lease must be more than twice "
                             "cluster_election_timeout\n");
    expect_fine("cluster_listener a:1\ncluster_node 1 a:1\n"
                "cluster_election_timeout 599\n");
    cr_assert_eq(load("cluster_listener a:1\ncluster_node 1 a:1\n"
                      "cluster_heartbeat 126\n"),
                 ERR_SYNTAX);
    cr_assert_str_eq(errors, "cluster_heartbeat must be at most a quarter of "
                             "cluster_election_timeout\n");
    expect_fine("cluster_listener a:1\ncluster_node 1 a:1\n"
                "cluster_heartbeat 125\n");
}

/* ---- lines */
Test(config, an_unknown_option_gets_the_nearest_name)
{
    expect_error("listener 1883\nallow_anonymus true\n", 2,
                 "unknown option 'allow_anonymus': did you mean "
                 "allow_anonymous?");
    expect_error("Max_Qoss 1\n", 1,
                 "unknown option 'max_qoss': did you mean max_qos?");
    expect_error("foo bar\n", 1, "unknown option 'foo'");
    expect_error("something_quite_different 1\n", 1,
                 "unknown option 'something_quite_different'");
    char *text = mem_printf("%0200d 1\n", 1);
    char *want = mem_printf("unknown option '%0200d'", 1);
    expect_error(text, 1, want);
    mem_free(text);
    mem_free(want);
}

Test(config, every_option_needs_a_value)
{
    for (size_t i = 0; config_option_name(i) != NULL; i++) {
        const char *name = config_option_name(i);
        char *text = mem_printf("\n\n%s \t\n", name);
        char *want = mem_printf("%s needs a value", name);
        expect_error(text, 3, want);
        mem_free(text);
        mem_free(want);
    }
}

Test(config, words_after_the_value_are_reported_but_comments_are_not)
{
    expect_error("max_queued_messages 1 2\n", 1,
                 "max_queued_messages must be an integer from 0 to 4294967295, "
                 "not '1 2'");
    expect_warning("max_keepalive 1 ; one\n", 1,
                   "max_keepalive: ignoring '; one' after the value");
    expect_warning("listener 1883 127.0.0.1 mqtt\nallow_anonymous true\n", 1,
                   "listener: ignoring 'mqtt' after the value");
    expect_warning("allow_anonymous true false\n", 1,
                   "allow_anonymous: ignoring 'false' after the value");
    expect_fine("max_keepalive 1 # second\nallow_anonymous true #yes\n"
                "retain_available\tfalse\t# no\n");
    cr_assert_eq(config.limits.keep_alive_max, 1);
    cr_assert_not(config.retain_available);
    expect_error("max_keepalive # none\n", 1, "max_keepalive needs a value");
}

Test(config, blanks_and_line_ends_do_not_matter)
{
    expect_fine("\t max_keepalive \t 1 \t\r\nuser me");
    cr_assert_eq(config.limits.keep_alive_max, 1);
    cr_assert_str_eq(config.user, "me");
}

Test(config, a_line_has_a_largest_length)
{
    char *text = mem_printf("max_keepalive 1\nuser %065529d\n", 1);
    expect_fine(text);
    cr_assert_eq(strlen(config.user), 65529);
    mem_free(text);
    text = mem_printf("max_keepalive 1\nuser %065530d\nmax_keepalive 2\n", 1);
    expect_error(text, 2, "the line is longer than 65534 bytes");
    cr_assert_eq(config.limits.keep_alive_max, 2);
    mem_free(text);
}

Test(config, a_line_holds_no_nul)
{
    static const char text[] = "max_keepalive 1\nuser a\0b\nmax_keepalive 2";
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file);
    cr_assert_eq(fwrite(text, sizeof(text) - 1, 1, file), 1);
    cr_assert_eq(fclose(file), 0);
    cr_assert_eq(load_file(path), ERR_SYNTAX);
    char *want = mem_printf(
        "%s:2: the line contains a NUL byte; save the file as UTF-8\n", path);
    cr_assert_str_eq(errors, want);
    cr_assert_null(config.user);
    cr_assert_eq(config.limits.keep_alive_max, 2);
    mem_free(want);
}

Test(config, all_errors_are_told_at_once)
{
    expect_said("max_inflight_messages x\nautosave_interval 1\nlisten 1\n"
                "psk_file {dir}/none\n",
                ERR_SYNTAX,
                "{conf}:1: max_inflight_messages must be an integer from 0 to "
                "65535, not 'x'\n"
                "{conf}:2: warning: autosave_interval has no effect: data is "
                "written to disk before it is acknowledged\n"
                "{conf}:3: unknown option 'listen': did you mean listener?\n"
                "{conf}:4: psk_file: {dir}/none cannot be read: No such file "
                "or directory\n");
}

Test(config, a_file_that_cannot_be_read_is_an_error)
{
    cr_assert_eq(load_file("/nonexistent/avocet.conf"), ERR_IO);
    cr_assert_str_eq(errors, "/nonexistent/avocet.conf: cannot be read: No "
                             "such file or directory\n");
    cr_assert_lt(load_file("/tmp"), 0);
    cr_assert_str_eq(errors, "/tmp: cannot be read: Is a directory\n");
}
