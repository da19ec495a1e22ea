/* A configuration loaded from a file in a directory of its own, and what went
 * to `errors`. {dir} in texts stands for the directory, {conf} for the file. */
#ifndef TESTS_BROKER_CONFIG_FIXTURE_H
#define TESTS_BROKER_CONFIG_FIXTURE_H

#include "base/bytes.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/route/exchange.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static struct config config;
static char dir[] = "/tmp/config-test-XXXXXX";
static char path[sizeof(dir) + 16];
static char *errors;

static void config_setup(void)
{
    cr_assert_not_null(mkdtemp(dir));
    snprintf(path, sizeof(path), "%s/conf", dir);
    config_init(&config);
}

static int remove_one(const char *name, const struct stat *st, int type,
                      struct FTW *ftw)
{
    return remove(name);
}

static void config_teardown(void)
{
    config_close(&config);
    free(errors);
    errors = NULL;
    (void)nftw(dir, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

/* The text with {dir} and {conf} replaced; to be freed. */
static char *filled(const char *text)
{
    struct buf b = {0};
    while (*text != '\0') {
        const char *with = NULL;
        size_t len = 1;
        if (strncmp(text, "{dir}", 5) == 0) {
            with = dir;
            len = 5;
        } else if (strncmp(text, "{conf}", 6) == 0) {
            with = path;
            len = 6;
        }
        buf_add(&b, with == NULL ? text : with,
                with == NULL ? 1 : strlen(with));
        text += len;
    }
    buf_add_u8(&b, 0);
    return (char *)b.data;
}

/* A file of the directory. */
static inline void write_file(const char *name, const char *text)
{
    char *full = mem_printf("%s/%s", dir, name);
    char *content = filled(text);
    FILE *f = fopen(full, "we");
    cr_assert_not_null(f, "%s", full);
    cr_assert_geq(fputs(content, f), 0);
    cr_assert_eq(fclose(f), 0);
    cr_assert_eq(chmod(full, 0600), 0);
    mem_free(content);
    mem_free(full);
}

static inline void make_dir(const char *name)
{
    char *full = mem_printf("%s/%s", dir, name);
    cr_assert_eq(mkdir(full, 0700), 0);
    mem_free(full);
}

static int load_file(const char *file)
{
    size_t len = 0;
    free(errors);
    errors = NULL;
    FILE *out = open_memstream(&errors, &len);
    cr_assert_not_null(out);
    config_close(&config);
    config_init(&config);
    int rc = config_load(&config, file, out);
    cr_assert_eq(fclose(out), 0);
    return rc;
}

static inline int load(const char *text)
{
    write_file("conf", text);
    return load_file(path);
}

static inline void expect_fine(const char *text)
{
    cr_assert_eq(load(text), 0, "%s: %s", text, errors);
    cr_assert_str_empty(errors, "%s: %s", text, errors);
}

/* All that is said. */
static inline void expect_said(const char *text, int rc, const char *sentences)
{
    char *want = filled(sentences);
    cr_assert_eq(load(text), rc, "%s: %s", text, errors);
    cr_assert_str_eq(errors, want);
    mem_free(want);
}

/* All that is said is one line: "FILE:LINE: SENTENCE". */
static inline void expect_error(const char *text, unsigned line,
                                const char *sentence)
{
    char *want = mem_printf("{conf}:%u: %s\n", line, sentence);
    expect_said(text, ERR_SYNTAX, want);
    mem_free(want);
}

static inline void expect_warning(const char *text, unsigned line,
                                  const char *sentence)
{
    char *want = mem_printf("{conf}:%u: warning: %s\n", line, sentence);
    expect_said(text, 0, want);
    mem_free(want);
}

/* One line "NAME VALUE". */
static inline int load_one(const char *name, const char *value)
{
    char *text = mem_printf("%s %s\n", name, value);
    int rc = load(text);
    mem_free(text);
    return rc;
}

/* ---- options that are numbers */
static const struct number {
    const char *name;
    const char *before; /* lines that it wants before it */
    const void *at;
    size_t size;
    uint64_t min, max;
    const char *unit; /* NULL: a plain count */
} numbers[] = {
#define NUMBER(name, member, min, max) QUANTITY(name, member, min, max, NULL)
#define QUANTITY(name, member, min, max, unit)                                 \
    {                                                                          \
        name, "", &config.member, sizeof config.member, min, max, unit         \
    }
#define LISTENER_NUMBER(name, member, min, max)                                \
    LISTENER_QUANTITY(name, member, min, max, NULL)
#define LISTENER_QUANTITY(name, member, min, max, unit)                        \
    {                                                                          \
        name, "allow_anonymous true\nlistener 1999\n",                         \
            &config.listeners[0].member, sizeof config.listeners[0].member,    \
            min, max, unit                                                     \
    }
    NUMBER("busy_poll", busy_poll_us, 0, 10000),
    NUMBER("gather_interval", gather_interval_us, 0, 5000),
    QUANTITY("client_byte_rate", limits.client_bytes_rate, 0, UINT64_MAX,
             "bytes"),
    NUMBER("client_message_rate", limits.client_messages_rate, 0, UINT32_MAX),
    QUANTITY("cluster_election_timeout", election_ms, 100, 60000,
             "milliseconds"),
    NUMBER("cluster_feature_level", feature_level, 9, 10),
    QUANTITY("cluster_heartbeat", heartbeat_ms, 10, 10000, "milliseconds"),
    QUANTITY("cluster_lease", lease_ms, 300, 60000, "milliseconds"),
    NUMBER("connect_rate", limits.connect_rate, 0, UINT32_MAX),
    QUANTITY("connect_timeout", limits.connect_timeout_ms, 100, 600000,
             "milliseconds"),
    LISTENER_NUMBER("enable_proxy_protocol", proxy, 1, 2),
    NUMBER("max_connections_per_address", limits.address_connections_max, 0,
           UINT32_MAX),
    QUANTITY("duplicate_window", dedup_window_s, 0, 2592000, "seconds"),
    NUMBER("max_dedup_keys", dedup_max, 0, 1000000000),
    NUMBER("max_ended_names", ended_max, 0, 1000000000),
    NUMBER("tenant_share", tenant_share, 0, 100),
    NUMBER("max_delayed_messages", delayed_max, 0, UINT64_MAX),
    NUMBER("max_filters_per_subscribe", limits.packet_filters_max, 0,
           UINT32_MAX),
    QUANTITY("max_inflight_bytes", limits.inflight_bytes_max, 0, UINT64_MAX,
             "bytes"),
    NUMBER("max_inflight_messages", limits.inflight_max, 0, 65535),
    QUANTITY("max_keepalive", limits.keep_alive_max, 0, 65535, "seconds"),
    QUANTITY("max_output_bytes", limits.outbox_bytes_max, 65536,
             UINT64_C(1) << 34, "bytes"),
    QUANTITY("max_packet_size", limits.packet_size_max, 20, 16000000, "bytes"),
    LISTENER_NUMBER("max_qos", policy.qos_max, 0, 2),
    QUANTITY("max_backlog_bytes", backlog_bytes_max, 0, UINT64_MAX, "bytes"),
    QUANTITY("max_queue_disk", queue_disk_max, 0, UINT64_MAX, "bytes"),
    NUMBER("max_queue_head_messages", queue_head_max, 0, UINT64_MAX),
    QUANTITY("max_queue_memory", queue_memory_max, 0, UINT64_MAX, "bytes"),
    QUANTITY("max_queued_bytes", limits.queued_bytes_max, 0, UINT64_MAX,
             "bytes"),
    NUMBER("max_queued_messages", limits.queued_max, 0, UINT32_MAX),
    QUANTITY("max_retained_bytes", retained_bytes_max, 0, UINT64_MAX, "bytes"),
    NUMBER("max_retained_messages", retained_max, 0, UINT64_MAX),
    NUMBER("max_shared_queue_messages", shared_queue_max, 0, UINT64_MAX),
    NUMBER("max_subscriptions", limits.subscriptions_max, 1, UINT32_MAX),
    LISTENER_NUMBER("max_topic_alias", policy.topic_alias_max, 0, 65535),
    LISTENER_NUMBER("max_topic_alias_broker", policy.topic_alias_broker_max, 0,
                    65535),
    NUMBER("max_topic_length", limits.topic_length_max, 0, 65535),
    NUMBER("max_topic_levels", limits.topic_levels_max, 1, 200),
    NUMBER("max_unauthenticated", limits.unauthenticated_max, 0, UINT32_MAX),
    LISTENER_QUANTITY("resend_interval", policy.resend_interval_s, 0,
                      UINT32_MAX, "seconds"),
    LISTENER_NUMBER("maximum_qos", policy.qos_max, 0, 2),
    QUANTITY("message_size_limit", limits.message_size_max, 0, 268435455,
             "bytes"),
    NUMBER("node_id", node_id, 1, 63),
    NUMBER("receive_maximum", limits.receive_max, 1, 65535),
    QUANTITY("storage_map_size", map_bytes, 16u << 20, UINT64_C(1) << 44,
             "bytes"),
    QUANTITY("sys_interval", sys_interval_s, 0, 65535, "seconds"),
    QUANTITY("tls_ticket_lifetime", tls_ticket_lifetime_s, 0, 604800,
             "seconds"),
    NUMBER("max_login_failures_per_address", limits.guesses.address_max, 0,
           60000),
    NUMBER("max_login_failures_per_user", limits.guesses.user_max, 0, 60000),
    NUMBER("takeover_rate", limits.takeover_rate, 0, UINT32_MAX),
    NUMBER("worker_threads", worker_threads, 0, EXCHANGE_WORKERS_MAX),
};
#define NUMBERS (sizeof(numbers) / sizeof(numbers[0]))

static inline uint64_t stored(const struct number *n)
{
    uint64_t v = 0;
    memcpy(&v, n->at, n->size); /* little endian */
    return v;
}

#endif
