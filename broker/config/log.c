/* Options of the log. */
#include "broker/config/parser.h"

#include "base/log.h"
#include "base/log_syslog.h"
#include "base/mem.h"

#include <string.h>
#include <strings.h>

void config_take_log_type(struct config_parser *p, char **words, size_t n)
{
    static const struct {
        const char *name;
        unsigned mask;
    } types[] = {
        {"error", LOG_MASK(LOG_LEVEL_ERROR)},
        {"warning", LOG_MASK(LOG_LEVEL_WARNING)},
        {"notice", LOG_MASK(LOG_LEVEL_NOTICE)},
        {"information", LOG_MASK(LOG_LEVEL_INFO)},
        {"info", LOG_MASK(LOG_LEVEL_INFO)},
        {"debug", LOG_MASK(LOG_LEVEL_DEBUG)},
        {"all", LOG_MASK_DEFAULT | LOG_MASK(LOG_LEVEL_DEBUG)},
        {"none", 0},
        {"subscribe", 0},
        {"unsubscribe", 0},
        {"websockets", 0},
        {"internal", 0},
    };
    unsigned *mask = &p->config->log_mask;
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        if (strcasecmp(words[0], types[i].name) != 0) {
            continue;
        }
        if (types[i].mask == 0 && strcasecmp(words[0], "none") != 0) {
            config_warn_at(p, p->at,
                           "log_type %s has no effect; use 'avocetctl traces "
                           "start' to follow a client or a topic",
                           types[i].name);
        }
        bool afresh = !p->log_type_set || strcasecmp(words[0], "none") == 0;
        *mask = (afresh ? 0 : *mask) | types[i].mask;
        p->log_type_set = true;
        return;
    }
    config_complain(p,
                    "log_type '%s' is unknown: use error, warning, notice, "
                    "information, debug, all or none",
                    config_show(p, words[0]));
}

void config_put_levels(struct buf *out, unsigned mask)
{
    static const char *const names[] = {"error", "warning", "notice",
                                        "information", "debug"};
    size_t before = out->len;
    for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if ((mask & LOG_MASK(i)) != 0) {
            buf_add_str(out, out->len > before ? "," : "");
            buf_add_str(out, names[i]);
        }
    }
    if (out->len == before) {
        buf_add_str(out, "none");
    }
}

/* Nowhere; the first line replaces the default. */
static void clear_dest(struct config *c)
{
    c->log_stderr = c->log_stdout = c->log_syslog = c->log_topic = false;
    mem_free(c->log_file);
    c->log_file = NULL;
}

void config_take_log_dest(struct config_parser *p, char **words, size_t n)
{
    struct config *c = p->config;
    char *word = words[0];
    char *rest = word + strcspn(word, CONFIG_BLANKS);
    bool more = *rest != '\0';
    *rest = '\0';
    rest += more ? 1 + strspn(rest + 1, CONFIG_BLANKS) : 0;
    bool file = strcasecmp(word, "file") == 0;
    bool unbuffered =
        strcasecmp(word, "stdout") == 0 && strcasecmp(rest, "unbuffered") == 0;
    if (!file && rest[0] != '\0' && !unbuffered) {
        config_warn_at(p, p->at, "log_dest: ignoring '%s' after the value",
                       config_show(p, rest));
    }
    if (!p->log_dest_set || strcasecmp(word, "none") == 0) {
        clear_dest(c);
        p->log_dest_set = true;
    }
    if (file && rest[0] != '\0') {
        config_set_text(&c->log_file, rest);
    } else if (strcasecmp(word, "stderr") == 0) {
        c->log_stderr = true;
    } else if (strcasecmp(word, "stdout") == 0) {
        c->log_stdout = true;
    } else if (strcasecmp(word, "syslog") == 0) {
        c->log_syslog = true;
    } else if (strcasecmp(word, "topic") == 0) {
        c->log_topic = true;
        config_warn(p, "topic shows client ids, user names and addresses to "
                       "every client that may subscribe to $SYS/broker/log/#");
    } else if (strcasecmp(word, "dlt") == 0) {
        c->log_stderr = true;
        config_warn(p, "dlt is not supported; using stderr");
    } else if (strcasecmp(word, "none") != 0) {
        config_complain(p,
                        "log_dest must be stderr, stdout, syslog, topic, none "
                        "or 'file PATH', not '%s'",
                        config_show(p, word));
    }
}

void config_take_log_format(struct config_parser *p, char **words, size_t n)
{
    bool json = strcasecmp(words[0], "json") == 0;
    if (!json && strcasecmp(words[0], "text") != 0) {
        config_complain(p, "log_format must be text or json, not '%s'",
                        config_show(p, words[0]));
        return;
    }
    p->config->log_json = json;
}

/* As Mosquitto: 0 is local0. */
void config_take_log_facility(struct config_parser *p, char **words, size_t n)
{
    uint64_t v;
    if (config_parse_number(p, words[0], 0, 7, &v)) {
        p->config->log_facility = LOG_FACILITY_LOCAL((int)v);
    }
}
