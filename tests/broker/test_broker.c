#include "tests/broker/broker_fixture.h"

#include "broker/net/worker.h"
#include "storage/env.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>

TestSuite(broker, .init = fixture_open, .fini = fixture_close, .timeout = 60);

/* ---- messages */
Test(broker, messages_of_every_qos_arrive)
{
    struct mqtt_client sub;
    struct mqtt_client pub;
    broker_up();
    broker_await();
    connect_as(&sub, "sub", false);
    connect_as(&pub, "pub", false);
    subscribe(&sub, "t/+", 2);
    publish(&pub, "t/0", "zero", 0);
    publish(&pub, "t/1", "one", 1);
    publish(&pub, "t/2", "two", 2);
    cr_assert_eq(expect_message(&sub, "t/0", "zero").qos, 0);
    cr_assert_eq(expect_message(&sub, "t/1", "one").qos, 1);
    cr_assert_eq(expect_message(&sub, "t/2", "two").qos, 2);
    mqtt_client_disconnect(&sub);
    mqtt_client_disconnect(&pub);
}

Test(broker, versions_talk_to_each_other)
{
    struct mqtt_client old;
    struct mqtt_client pub;
    struct mqtt_connect opt = {.client_id = "old", .version = 4};
    broker_up();
    broker_await();
    cr_assert_eq(mqtt_client_connect(&old, port(), &opt), 0);
    connect_as(&pub, "pub", false);
    subscribe(&old, "t", 1);
    publish(&pub, "t", "five to three", 2);
    cr_assert_eq(expect_message(&old, "t", "five to three").qos, 1);
    cr_assert_eq(mqtt_client_publish(&old, "t", "own", 2, false), 0);
    (void)expect_message(&old, "t", "own");
    mqtt_client_close(&old);
    mqtt_client_close(&pub);
}

Test(broker, a_retained_message_meets_who_subscribes_later)
{
    struct mqtt_client c;
    struct mqtt_packet m;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    cr_assert_eq(mqtt_client_publish(&c, "keep/a", "kept", 1, true), 0x10);
    subscribe(&c, "keep/#", 1);
    cr_assert(expect_message(&c, "keep/a", "kept").retain);
    (void)mqtt_client_publish(&c, "keep/a", "", 1, true);
    m = expect_message(&c, "keep/a", "");
    cr_assert_not(m.retain);
    subscribe(&c, "keep/a", 1);
    publish(&c, "keep/a", "next", 1);
    cr_assert_not(expect_message(&c, "keep/a", "next").retain);
    mqtt_client_close(&c);
}

Test(broker, a_retained_message_with_a_receiver_has_a_matching_subscriber)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    cr_assert_eq(mqtt_client_publish(&c, "t", "1", 1, true), 0x10);
    subscribe(&c, "t", 0);
    cr_assert_eq(mqtt_client_publish(&c, "t", "2", 1, true), 0);
    cr_assert_eq(mqtt_client_publish(&c, "t", "3", 2, true), 0);
    mqtt_client_close(&c);
}

Test(broker, members_of_a_group_share_its_messages)
{
    struct mqtt_client members[2];
    struct mqtt_client pub;
    char text[16];
    broker_up();
    broker_await();
    connect_as(&members[0], "m0", false);
    connect_as(&members[1], "m1", false);
    connect_as(&pub, "pub", false);
    subscribe(&members[0], "$share/g/job/#", 1);
    subscribe(&members[1], "$share/g/job/#", 1);
    for (unsigned i = 0; i < 20; i++) {
        (void)snprintf(text, sizeof text, "%u", i);
        publish(&pub, "job/x", text, 1);
    }
    bool seen[20] = {false};
    for (unsigned i = 0; i < 20; i++) {
        struct mqtt_packet m;
        cr_assert_eq(mqtt_client_message(&members[i % 2], &m, MQTT_TIMEOUT_MS),
                     1);
        unsigned long n = strtoul(m.payload, NULL, 10);
        cr_assert(n < 20 && !seen[n], "%s came twice", m.payload);
        seen[n] = true;
    }
    for (unsigned i = 0; i < 2; i++) {
        mqtt_client_close(&members[i]);
    }
    mqtt_client_close(&pub);
}

Test(broker, a_delayed_message_comes_when_it_is_due)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    subscribe(&c, "later", 1);
    uint64_t sent_ms = clock_mono_ms();
    publish(&c, "$delayed/1/later", "due", 1);
    publish(&c, "later", "now", 1);
    (void)expect_message(&c, "later", "now");
    (void)expect_message(&c, "later", "due");
    uint64_t took_ms = clock_mono_ms() - sent_ms;
    cr_assert(took_ms >= 990 && took_ms < 5000, "%llu ms",
              (unsigned long long)took_ms);
    mqtt_client_close(&c);
}

/* ---- who may come */
Test(broker, nobody_comes_in_where_the_listener_does_not_allow_it)
{
    struct mqtt_client c;
    struct mqtt_connect opt = {.client_id = "c"};
    config.listeners[1] = config.listeners[0];
    config.listeners[1].policy.anonymous = false;
    config.listener_count = 2;
    broker_up();
    broker_await();
    cr_assert_neq(broker_listener_port(broker, 0),
                  broker_listener_port(broker, 1));
    cr_assert_eq(mqtt_client_connect(&c, port(), &opt), 0);
    mqtt_client_close(&c);
    uint16_t closed = broker_listener_port(broker, 1);
    cr_assert_eq(mqtt_client_connect(&c, closed, &opt), 0x87);
    mqtt_client_close(&c);
    opt.username = "label";
    cr_assert_eq(mqtt_client_connect(&c, closed, &opt), 0x87);
    mqtt_client_close(&c);
    opt.version = 4;
    cr_assert_eq(mqtt_client_connect(&c, closed, &opt), 5);
    mqtt_client_close(&c);
}

Test(broker, nobody_publishes_the_brokers_own_topics)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    cr_assert_eq(mqtt_client_publish(&c, "$SYS/x", "lie", 1, false), 0x90);
    publish(&c, "t", "still here", 1);
    mqtt_client_close(&c);
}

/* ---- several workers */
Test(broker, all_workers_listen_on_the_port_that_the_kernel_picked)
{
    config.worker_threads = 3;
    cr_assert_eq(broker_open(&broker, &config, error_line), 0);
    cr_assert_eq(broker_worker_count(broker), 3);
    for (unsigned w = 0; w < 3; w++) {
        cr_assert_eq(worker_listener_port(broker_worker(broker, w), 0), port(),
                     "worker %u", w);
    }
}

Test(broker, the_limit_of_connections_holds_for_all_workers_together)
{
    struct mqtt_client clients[12];
    struct mqtt_connect opt = {.client_id = ""};
    unsigned accepted = 0;
    config.worker_threads = 3;
    config.listeners[0].connections_max = 2;
    broker_up();
    broker_await();
    for (unsigned i = 0; i < 12; i++) {
        accepted += mqtt_client_connect(&clients[i], port(), &opt) == 0;
    }
    cr_assert_eq(accepted, 2);
    for (unsigned i = 0; i < 12; i++) {
        mqtt_client_close(&clients[i]);
    }
}

Test(broker, messages_cross_from_worker_to_worker)
{
    struct mqtt_client clients[9];
    char id[8];
    config.worker_threads = 3;
    broker_up();
    broker_await();
    for (unsigned i = 0; i < 9; i++) {
        (void)snprintf(id, sizeof id, "c%u", i);
        connect_as(&clients[i], id, false);
        subscribe(&clients[i], "all", 2);
    }
    publish(&clients[0], "all", "hello", 2);
    for (unsigned i = 0; i < 9; i++) {
        (void)expect_message(&clients[i], "all", "hello");
        mqtt_client_close(&clients[i]);
    }
}

/* ---- the end, and the next start */
Test(broker, who_comes_before_the_node_is_up_is_served)
{
    for (unsigned i = 0; i < 3; i++) {
        struct mqtt_client c;
        broker_up();
        connect_as(&c, "early", false);
        subscribe(&c, "t", 1);
        publish(&c, "t", "hello", 1);
        (void)expect_message(&c, "t", "hello");
        mqtt_client_disconnect(&c);
        broker_down(true);
    }
}

Test(broker, clients_are_told_of_a_graceful_end)
{
    struct mqtt_client clients[2];
    struct mqtt_connect opt = {.client_id = "old", .version = 4};
    struct mqtt_packet p;
    broker_up();
    broker_await();
    connect_as(&clients[0], "new", true);
    cr_assert_eq(mqtt_client_connect(&clients[1], port(), &opt), 0);
    broker_down(true);
    cr_assert_eq(mqtt_client_receive(&clients[0], &p, MQTT_TIMEOUT_MS), 1);
    cr_assert_eq(p.type, MQTT_DISCONNECT);
    cr_assert_eq(p.reason, 0x8B);
    cr_assert_eq(mqtt_client_receive(&clients[0], &p, MQTT_TIMEOUT_MS), -1);
    /* MQTT 3.1.1 knows no DISCONNECT from the server. */
    cr_assert_eq(mqtt_client_receive(&clients[1], &p, MQTT_TIMEOUT_MS), -1);
    mqtt_client_close(&clients[0]);
    mqtt_client_close(&clients[1]);
}

static void keep_a_session(void)
{
    struct mqtt_client sub;
    struct mqtt_client pub;
    struct mqtt_packet p;
    broker_up();
    broker_await();
    connect_as(&sub, "keeper", true);
    cr_assert_not(sub.present);
    subscribe(&sub, "keep/#", 2);
    connect_as(&pub, "pub", false);
    publish(&pub, "keep/1", "on its way", 1);
    cr_assert_eq(mqtt_client_receive(&sub, &p, MQTT_TIMEOUT_MS), 1);
    cr_assert_eq(p.type, MQTT_PUBLISH);
    mqtt_client_close(&sub); /* not acknowledged */
    publish(&pub, "keep/1", "waiting 1", 1);
    publish(&pub, "keep/2", "waiting 2", 2);
    publish(&pub, "$delayed/1/keep/3", "delayed", 1);
    cr_assert_eq(mqtt_client_publish(&pub, "value", "kept", 1, true), 0x10);
    mqtt_client_close(&pub);
}

static void find_the_session(void)
{
    struct mqtt_client sub;
    broker_up();
    broker_await();
    connect_as(&sub, "keeper", true);
    cr_assert(sub.present);
    cr_assert(expect_message(&sub, "keep/1", "on its way").dup);
    (void)expect_message(&sub, "keep/1", "waiting 1");
    cr_assert_eq(expect_message(&sub, "keep/2", "waiting 2").qos, 2);
    (void)expect_message(&sub, "keep/3", "delayed");
    subscribe(&sub, "value", 1);
    cr_assert(expect_message(&sub, "value", "kept").retain);
    mqtt_client_close(&sub);
}

Test(broker, everything_acknowledged_is_there_after_a_graceful_end)
{
    keep_a_session();
    broker_down(true);
    find_the_session();
}

Test(broker, everything_acknowledged_is_there_after_an_abrupt_end)
{
    keep_a_session();
    broker_down(false);
    find_the_session();
}

Test(broker, what_was_acknowledged_by_a_client_does_not_come_again)
{
    struct mqtt_client sub;
    struct mqtt_client pub;
    struct mqtt_packet p;
    broker_up();
    broker_await();
    connect_as(&sub, "keeper", true);
    subscribe(&sub, "t", 2);
    connect_as(&pub, "pub", false);
    publish(&pub, "t", "done", 2);
    (void)expect_message(&sub, "t", "done");
    cr_assert_eq(mqtt_client_ping(&sub), 0);
    mqtt_client_disconnect(&sub);
    mqtt_client_disconnect(&pub);
    broker_down(true);
    broker_up();
    broker_await();
    connect_as(&sub, "keeper", true);
    cr_assert(sub.present);
    connect_as(&pub, "pub", false);
    publish(&pub, "t", "next", 1);
    (void)expect_message(&sub, "t", "next");
    cr_assert_eq(mqtt_client_message(&sub, &p, 50), 0);
    mqtt_client_close(&sub);
    mqtt_client_close(&pub);
}

Test(broker, a_session_of_one_connection_is_gone_after_a_restart)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    subscribe(&c, "t", 1);
    broker_down(false);
    mqtt_client_close(&c);
    broker_up();
    broker_await();
    connect_as(&c, "c", true);
    cr_assert_not(c.present);
    mqtt_client_close(&c);
}

Test(broker, it_can_be_closed_without_a_start)
{
    cr_assert_eq(broker_open(&broker, &config, error_line), 0);
    cr_assert_eq(broker_config(broker), &config);
    cr_assert_leq(broker_started_ms(broker), clock_boot_ms());
    broker_close(broker);
    broker = NULL;
}

Test(broker, a_second_stop_does_nothing)
{
    broker_up();
    broker_await();
    broker_stop(broker, true);
    broker_stop(broker, false);
    broker_close(broker);
    broker = NULL;
}

/* ---- reload */
/* The same but for what a test changes; it stays until the broker is closed. */
static struct config changed;

static void change(void)
{
    config_init(&changed);
    changed.listener_count = config.listener_count;
    memcpy(changed.listeners, config.listeners, sizeof changed.listeners);
}

static void reload(void)
{
    cr_assert_eq(broker_reload(broker, &changed, error_line), 0, "%s",
                 error_line);
}

static void end_changed(void)
{
    broker_down(true);
    config_close(&changed);
}

Test(broker, a_reload_changes_a_listeners_policy)
{
    struct mqtt_client c;
    struct mqtt_packet p;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    publish(&c, "t", "fine", 2);
    change();
    changed.listeners[0].policy.qos_max = 1;
    reload();
    mqtt_client_close(&c);
    connect_as(&c, "d", false);
    publish(&c, "t", "fine", 1);
    cr_assert_eq(mqtt_client_publish(&c, "t", "too much", 2, false), -1);
    cr_assert_eq(mqtt_client_receive(&c, &p, MQTT_TIMEOUT_MS), 1);
    cr_assert_eq(p.type, MQTT_DISCONNECT);
    cr_assert_eq(p.reason, 0x9B); /* [MQTT-3.2.2-12] */
    mqtt_client_close(&c);
    end_changed();
}

Test(broker, a_reload_changes_limits)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    publish(&c, "a/b", "fine", 1);
    change();
    changed.limits.topic_levels_max = 1;
    reload();
    publish(&c, "a", "fine", 1);
    cr_assert_eq(mqtt_client_publish(&c, "a/b", "too deep", 1, false), 0x90);
    mqtt_client_close(&c);
    end_changed();
}

Test(broker, a_reload_that_forbids_anonymous_clients_disconnects_them)
{
    struct mqtt_client c;
    struct mqtt_packet packet;
    struct mqtt_connect opt = {.client_id = "d"};
    broker_up();
    broker_await();
    connect_as(&c, "c", false);
    change();
    changed.listeners[0].policy.anonymous = false;
    reload();
    cr_assert_eq(mqtt_client_receive(&c, &packet, MQTT_TIMEOUT_MS), 1);
    cr_assert_eq(packet.type, MQTT_DISCONNECT);
    cr_assert_eq(packet.reason, 0x87);
    mqtt_client_close(&c);
    cr_assert_eq(mqtt_client_connect(&c, port(), &opt), 0x87);
    mqtt_client_close(&c);
    end_changed();
}

Test(broker, a_reload_that_cannot_be_changes_nothing)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    change();
    changed.listener_count = 2;
    changed.listeners[1] = config.listeners[0];
    changed.listeners[0].policy.anonymous = false;
    cr_assert_eq(broker_reload(broker, &changed, error_line), ERR_INVALID);
    cr_assert_not_null(strstr(error_line, "cannot be added or removed"));
    connect_as(&c, "c", false);
    mqtt_client_close(&c);
    end_changed();
}

/* ---- what cannot be opened */
static void expect_no_broker(int rc, const char *words)
{
    struct broker *b = NULL;
    char error[256] = "";
    cr_assert_eq(broker_open(&b, &config, error), rc, "%s", error);
    cr_assert_null(b);
    cr_assert_not_null(strstr(error, words), "%s", error);
}

static void set_text(char **text, const char *format, const char *value)
{
    char *old = *text;
    *text = mem_printf(format, value);
    mem_free(old);
}

Test(broker, a_directory_belongs_to_one_broker)
{
    struct mqtt_client c;
    broker_up();
    broker_await();
    expect_no_broker(ERR_BUSY, "stop the other process first");
    connect_as(&c, "c", false);
    publish(&c, "t", "the first one goes on", 1);
    mqtt_client_close(&c);
}

Test(broker, a_directory_that_cannot_be_made_is_told)
{
    set_text(&config.data_dir, "%s/no/such", directory);
    expect_no_broker(ERR_IO, "/no/such cannot be created: No such file");
}

Test(broker, a_file_in_the_directorys_place_is_told)
{
    set_text(&config.data_dir, "%s/file", directory);
    FILE *f = fopen(config.data_dir, "we");
    cr_assert_not_null(f);
    cr_assert_eq(fclose(f), 0);
    expect_no_broker(ERR_IO, "/file");
}

/* As if a later version had written it. */
static void stamp_newer(const char *kind)
{
    char *path = mem_printf("%s/%s", directory, kind);
    struct env_options opt = {.path = path,
                              .kind = kind,
                              .version = 1000,
                              .map_bytes = config.map_bytes};
    struct env *env = NULL;
    cr_assert_eq(env_open(&env, &opt, error_line), 0, "%s", error_line);
    env_close(env);
    mem_free(path);
}

Test(broker, a_newer_state_is_refused)
{
    broker_up();
    broker_await();
    broker_down(true);
    stamp_newer("state");
    expect_no_broker(ERR_VERSION, "was written by a newer version (format "
                                  "1000");
}

Test(broker, a_newer_log_is_refused)
{
    broker_up();
    broker_await();
    broker_down(true);
    stamp_newer("log");
    expect_no_broker(ERR_VERSION, "was written by a newer version (format "
                                  "1000");
}

Test(broker, another_nodes_directory_is_refused)
{
    broker_up();
    broker_await();
    broker_down(true);
    config.node_id = 2;
    struct broker *b = NULL;
    char error[256] = "";
    cr_assert_lt(broker_open(&b, &config, error), 0);
    cr_assert_null(b);
    cr_assert_str_not_empty(error);
}

Test(broker, a_taken_port_is_told)
{
    struct sockaddr_in a = {.sin_family = AF_INET,
                            .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(bind(fd, (const void *)&a, sizeof a), 0);
    cr_assert_eq(listen(fd, 1), 0);
    cr_assert_eq(getsockname(fd, (void *)&a, &len), 0);
    config.listeners[0].port = ntohs(a.sin_port);
    config.worker_threads = 2;
    expect_no_broker(ERR_BUSY, "Address already in use");
    (void)close(fd);
}

static void write_secret(const char *text)
{
    set_text(&config.cluster_secret_file, "%s/secret", directory);
    FILE *f = fopen(config.cluster_secret_file, "we");
    cr_assert_not_null(f);
    cr_assert_geq(fputs(text, f), 0);
    cr_assert_eq(fclose(f), 0);
}

Test(broker, a_secret_has_a_least_length)
{
    write_secret("123456789012345\r\n");
    expect_no_broker(ERR_INVALID, "is shorter than 16 characters");
    write_secret("1234567890123456\n");
    broker_up();
    broker_await();
}

Test(broker, a_secret_that_cannot_be_read_is_told)
{
    set_text(&config.cluster_secret_file, "%s/none", directory);
    expect_no_broker(ERR_IO, "/none cannot be read: No such file");
}
