/* Loading a configuration: defaults, diagnostics, and the final checks. */
#include "broker/config/parser.h"

#include "base/error.h"
#include "base/log.h"
#include "base/log_syslog.h"
#include "base/mem.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

/* ---- messages */
void config_complain_at(struct config_parser *p, struct config_origin at,
                        const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fprintf(p->errors, "%s:%u: ", at.file, at.line);
    vfprintf(p->errors, fmt, ap);
    fputc('\n', p->errors);
    va_end(ap);
    p->failures++;
}

void config_complain(struct config_parser *p, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fprintf(p->errors, "%s:%u: ", p->at.file, p->at.line);
    vfprintf(p->errors, fmt, ap);
    fputc('\n', p->errors);
    va_end(ap);
    p->failures++;
}

void config_warn_at(struct config_parser *p, struct config_origin at,
                    const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fprintf(p->errors, "%s:%u: warning: ", at.file, at.line);
    vfprintf(p->errors, fmt, ap);
    fputc('\n', p->errors);
    va_end(ap);
}

void config_warn(struct config_parser *p, const char *why)
{
    fprintf(p->errors, "%s:%u: warning: %s %s\n", p->at.file, p->at.line,
            p->option, why);
}

const char *config_show(const struct config_parser *p, const char *word)
{
    return p->expanded ? p->written : word;
}

const struct config_said *config_said_of(const struct config *c,
                                         const char *option)
{
    return &c->said[config_option_find(option) - config_options];
}

/* ---- a configuration */
void config_init(struct config *c)
{
    *c = (struct config){
        .realm_count = 1,
        .retain_available = true,
        .limits = {.log_connections = true,
                   .packet_size_max = CONFIG_PACKET_SIZE_MAX,
                   .connect_size_max = 256u << 10,
                   .receive_max = 100,
                   .receive_max_qos2_only = true,
                   .inflight_max = 20,
                   .inflight_adaptive = true,
                   .outbox_bytes_max = 16u << 20,
                   .session_expiry_max = UINT32_MAX,
                   .empty_client_id = true,
                   .session_owner = SESSION_OWNER_CHECKED,
                   .subscriptions_max = 100000,
                   .packet_filters_max = 10000,
                   .topic_levels_max = 128,
                   .connect_timeout_ms = 10000},
        .log_mask = LOG_MASK_DEFAULT,
        .log_facility = LOG_FACILITY_DAEMON,
        .log_stderr = true,
        .log_timestamp = true,
        .map_bytes = (size_t)256 << 30,
        .sys_interval_s = 10,
        .tls_ticket_lifetime_s = 24 * 3600,
        .admin_max_connections = 8192,
        .consumer_silence_alarm_s = 300,
        .gather_interval_us = 500,
        .node_id = 1,
        .cluster_name = mem_strdup("avocet"),
        .data_dir = mem_strdup("/var/lib/avocet"),
        .election_ms = 500,
        .heartbeat_ms = 50,
        .lease_ms = 1200,
        .feature_level = CONFIG_FEATURE_LEVEL_MAX,
        .sources = mem_zalloc(CONFIG_SOURCES_MAX, sizeof(char *)),
        .said = mem_zalloc(config_option_count, sizeof(struct config_said)),
    };
}

static void parser_init(struct config_parser *p, struct config *c, FILE *errors)
{
    *p = (struct config_parser){.config = c, .errors = errors};
    config_standard_init(p);
    config_rights_init(&p->rights);
    config_rights_init(&p->global);
    for (size_t i = 0; i <= CONFIG_LISTENERS_MAX; i++) {
        config_rights_init(&p->own[i]);
    }
}

static void settle_limits(struct config_parser *p)
{
    struct config *c = p->config;
    if (c->limits.message_size_max > c->limits.packet_size_max) {
        config_warn_at(p, config_said_of(c, "message_size_limit")->at,
                       "message_size_limit is above max_packet_size, so "
                       "packets are limited to %" PRIu32 " bytes",
                       c->limits.packet_size_max);
    }
    if (c->memory_limit != 0 && c->memory_limit < CONFIG_MEMORY_LIMIT_MIN) {
        c->memory_limit = CONFIG_MEMORY_LIMIT_MIN;
        config_warn_at(p, config_said_of(c, "memory_limit")->at,
                       "memory_limit is below the minimum; using %" PRIu64
                       " bytes",
                       c->memory_limit);
    }
}

static int finish(struct config_parser *p)
{
    struct config *c = p->config;
    config_listener_settle(p);
    config_rights_settle(p);
    config_rights_close(p);
    settle_limits(p);
    config_warn_of_old_database(p);
    mem_free(p->persistence_file);
    if (c->node_name == NULL) {
        char host[64] = "localhost";
        (void)gethostname(host, sizeof(host) - 1);
        c->node_name = mem_printf("avocet@%s", host);
    }
    int rc = config_check(c, p->errors);
    return p->failures > 0 ? ERR_SYNTAX : rc;
}

int config_load(struct config *c, const char *path, FILE *errors)
{
    struct config_parser p;
    parser_init(&p, c, errors);
    int rc = config_read_file(&p, path, path);
    if (rc == 0) {
        return finish(&p);
    }
    config_rights_close(&p);
    fprintf(errors, "%s: cannot be read: %s\n", path, strerror(errno));
    return rc;
}

const char *config_option_name(size_t i)
{
    return i < config_option_count ? config_options[i].name : NULL;
}
