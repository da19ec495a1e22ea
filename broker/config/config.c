/* The parser: from a stream's lines to the options that they set. */
#include "broker/config/parser.h"

#include "base/error.h"
#include "base/log.h"
#include "base/log_syslog.h"
#include "base/mem.h"

#include <assert.h>
#include <errno.h>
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
                    const char *why)
{
    fprintf(p->errors, "%s:%u: warning: %s\n", at.file, at.line, why);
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

/* ---- lines */

/* A line without its line feed; -1 at the end, -2: it was too long and is
 * skipped, -3: it holds a NUL. */
static int read_line(FILE *f, char *line)
{
    size_t len = 0;
    bool nul = false;
    int c;
    while ((c = getc(f)) != EOF && c != '\n') {
        if (len < CONFIG_LINE_MAX - 1) {
            line[len] = (char)c;
        }
        len++;
        nul = nul || c == '\0';
    }
    if (c == EOF && len == 0) {
        return -1;
    }
    if (len > CONFIG_LINE_MAX - 2) {
        return -2;
    }
    line[len] = '\0';
    return nul ? -3 : 0;
}

/* The value as it was written: without blanks around it and, where the option
 * is not the rest of its line, without a comment behind it, as in Mosquitto. */
static void keep_value(struct config_parser *p, const char *text, bool comment)
{
    size_t len = strlen(text);
    for (size_t i = 0; comment && i < len; i++) {
        if (text[i] == '#' && (i == 0 || strchr(" \t", text[i - 1]) != NULL)) {
            len = i;
        }
    }
    while (len > 0 && strchr(CONFIG_BLANKS, text[len - 1]) != NULL) {
        len--;
    }
    memcpy(p->written, text, len);
    p->written[len] = '\0';
}

static bool takes_comment(const struct config_option *o)
{
    return !config_option_is_text(o) && o->kind != CONFIG_REST &&
           o->kind != CONFIG_IGNORED;
}

static void take_line(struct config_parser *p, char *line)
{
    char *name = line + strspn(line, CONFIG_BLANKS);
    size_t len = strcspn(name, CONFIG_BLANKS);
    if (len == 0 || name[0] == '#') {
        return;
    }
    char *rest = name + len;
    rest += strspn(rest, CONFIG_BLANKS);
    name[len] = '\0';
    p->option = name;
    p->expanded = false;
    const struct config_option *o = config_option_find(name);
    if (o == NULL) {
        config_option_refuse(p);
        return;
    }
    keep_value(p, rest, takes_comment(o));
    if (p->written[0] == '\0') {
        config_complain(p, "%s needs a value", name);
    } else if (config_expand(p)) {
        config_option_store(p, o);
    }
}

void config_read_stream(struct config_parser *p, FILE *f, const char *name)
{
    struct config *c = p->config;
    assert(c->source_count < CONFIG_SOURCES_MAX);
    char *source = mem_strdup(name);
    c->sources[c->source_count++] = source;
    p->at = (struct config_origin){.file = source};
    /* As in Mosquitto, a file does not go on with another's listener. */
    p->listener = NULL;
    p->plugin = NULL;
    p->bridging = false;
    char line[CONFIG_LINE_MAX];
    int rc;
    while ((rc = read_line(f, line)) != -1) {
        p->at.line++;
        if (rc == -2) {
            config_complain(p, "the line is longer than %d characters",
                            CONFIG_LINE_MAX - 2);
        } else if (rc == -3) {
            config_complain(p, "the line holds a NUL character");
        } else {
            take_line(p, line);
        }
    }
    if (ferror(f)) {
        fprintf(p->errors, "%s: cannot be read: %s\n", name, strerror(errno));
        p->failures++;
    }
}

/* ---- a configuration */
void config_init(struct config *c)
{
    *c = (struct config){
        .realm_count = 1,
        .retain_available = true,
        .limits = {.log_connections = true,
                   .packet_size_max = 2000000,
                   .connect_size_max = 256u << 10,
                   .receive_max = 100,
                   .receive_max_qos2_only = true,
                   .inflight_max = 20,
                   .inflight_adaptive = true,
                   .outbox_bytes_max = 16u << 20,
                   .session_expiry_max = UINT32_MAX,
                   .empty_client_id = true,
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
        .node_id = 1,
        .cluster_name = mem_strdup("avocet"),
        .data_dir = mem_strdup("/var/lib/avocet"),
        .election_ms = 500,
        .heartbeat_ms = 50,
        .lease_ms = 1200,
        .sources = mem_zalloc(CONFIG_SOURCES_MAX, sizeof(char *)),
        .said = mem_zalloc(config_option_count, sizeof(struct config_said)),
    };
}

static void parser_init(struct config_parser *p, struct config *c, FILE *errors)
{
    *p = (struct config_parser){.config = c, .errors = errors};
    config_rights_init(&p->rights);
    config_rights_init(&p->global);
    for (size_t i = 0; i <= CONFIG_LISTENERS_MAX; i++) {
        config_rights_init(&p->own[i]);
    }
}

static int finish(struct config_parser *p)
{
    struct config *c = p->config;
    config_listener_settle(p);
    config_rights_settle(p);
    config_rights_close(p);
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

int config_load_stream(struct config *c, FILE *in, const char *name,
                       FILE *errors)
{
    struct config_parser p;
    parser_init(&p, c, errors);
    config_read_stream(&p, in, name);
    return finish(&p);
}

const char *config_option_name(size_t i)
{
    return i < config_option_count ? config_options[i].name : NULL;
}
