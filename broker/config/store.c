/* One line's value: checked by its option's kind, and stored. */
#include "broker/config/parser.h"

#include <assert.h>
#include <string.h>

bool config_option_is_text(const struct config_option *o)
{
    return o->kind == CONFIG_TEXT || o->kind == CONFIG_FILE ||
           o->kind == CONFIG_DIR;
}

void *config_option_slot(const struct config_option *o, void *base)
{
    switch ((enum config_kind)o->kind) {
    case CONFIG_BOOL:
    case CONFIG_BOOL_NOT:
    case CONFIG_U8:
    case CONFIG_U16:
    case CONFIG_U32:
    case CONFIG_U64:
    case CONFIG_SIZE:
    case CONFIG_MOST32:
    case CONFIG_MOST64:
    case CONFIG_DURATION:
    case CONFIG_LEVELS:
    case CONFIG_TEXT:
    case CONFIG_FILE:
    case CONFIG_DIR:
    case CONFIG_ADDRESS:
        return (char *)base + o->at;
    case CONFIG_TAKE:
    case CONFIG_REST:
    case CONFIG_IGNORED:
    case CONFIG_WARNED:
    case CONFIG_ONLY:
        break;
    }
    return NULL;
}

/* ---- words */
static size_t split(char *line, char **words)
{
    size_t n = 0;
    char *save = NULL;
    for (char *w = strtok_r(line, CONFIG_BLANKS, &save);
         w != NULL && n < CONFIG_WORDS_MAX;
         w = strtok_r(NULL, CONFIG_BLANKS, &save)) {
        words[n++] = w;
    }
    return n;
}

static void take(struct config_parser *p, const struct config_option *o)
{
    char *words[CONFIG_WORDS_MAX] = {p->value};
    if (o->kind == CONFIG_REST) {
        o->take(p, words, 1);
        return;
    }
    size_t n = split(p->value, words);
    if (n == 0) { /* a variable was empty */
        config_complain(p, "%s needs a value", p->option);
    } else if (n > o->max) {
        config_complain(p, "%s does not want '%s' behind its value", p->option,
                        config_show(p, words[o->max]));
    } else {
        o->take(p, words, n);
    }
}

/* ---- by kind */
static void store_number(struct config_parser *p, const struct config_option *o,
                         void *slot)
{
    uint64_t v;
    if (!config_parse_number(p, p->value, o->min, o->max, &v)) {
        return;
    }
    if (o->kind == CONFIG_U8) {
        *(uint8_t *)slot = (uint8_t)v;
    } else if (o->kind == CONFIG_U16) {
        *(uint16_t *)slot = (uint16_t)v;
    } else if (o->kind == CONFIG_U32) {
        *(uint32_t *)slot = (uint32_t)v;
    } else if (o->kind == CONFIG_U64) {
        *(uint64_t *)slot = v;
    } else {
        *(size_t *)slot = (size_t)v;
    }
}

/* As Mosquitto: any number below 0 means no limit. */
static void store_most(struct config_parser *p, const struct config_option *o,
                       void *slot)
{
    const char *text = p->value;
    bool below = text[0] == '-' && text[1] != '\0' &&
                 strspn(text + 1, "0123456789") == strlen(text + 1);
    uint64_t v = 0;
    uint64_t max = o->kind == CONFIG_MOST32 ? UINT32_MAX : UINT64_MAX;
    if (!below && !config_parse_number(p, text, 1, max, &v)) {
        return;
    }
    if (o->kind == CONFIG_MOST32) {
        *(uint32_t *)slot = (uint32_t)v;
    } else {
        *(uint64_t *)slot = v;
    }
}

static void store_address(struct config_parser *p, char **slot)
{
    if (config_address_ok(p->value)) {
        config_set_text(slot, p->value);
    } else {
        config_complain(p, "%s wants HOST:PORT, not '%s'", p->option,
                        config_show(p, p->value));
    }
}

/* A bool of which Avocet has only one value. */
static void check_bool(struct config_parser *p, const struct config_option *o)
{
    bool v;
    if (!config_parse_bool(p, p->value, &v) || v == (o->min != 0)) {
        return;
    }
    if (o->kind == CONFIG_WARNED) {
        config_warn(p, o->why);
    } else {
        config_complain(p, "%s %s is not supported: %s", p->option,
                        v ? "true" : "false", o->why);
    }
}

static void store_text(struct config_parser *p, const struct config_option *o,
                       char **slot)
{
    config_set_text(slot, p->value);
    if (o->kind != CONFIG_TEXT) {
        config_note_file(p, slot, *slot, o);
    }
}

static void store_bool(struct config_parser *p, const struct config_option *o,
                       bool *slot)
{
    bool v;
    if (config_parse_bool(p, p->value, &v)) {
        *slot = v != (o->kind == CONFIG_BOOL_NOT);
    }
}

static void store_levels(struct config_parser *p)
{
    char *save = NULL;
    char *w = strtok_r(p->value, "," CONFIG_BLANKS, &save);
    if (w == NULL) { /* a variable was empty */
        config_complain(p, "%s needs a value", p->option);
    }
    for (; w != NULL; w = strtok_r(NULL, "," CONFIG_BLANKS, &save)) {
        config_take_log_type(p, &w, 1);
    }
}

static void store(struct config_parser *p, const struct config_option *o,
                  void *slot)
{
    switch ((enum config_kind)o->kind) {
    case CONFIG_BOOL:
    case CONFIG_BOOL_NOT:
        store_bool(p, o, slot);
        break;
    case CONFIG_U8:
    case CONFIG_U16:
    case CONFIG_U32:
    case CONFIG_U64:
    case CONFIG_SIZE:
        store_number(p, o, slot);
        break;
    case CONFIG_MOST32:
    case CONFIG_MOST64:
        store_most(p, o, slot);
        break;
    case CONFIG_DURATION:
        (void)config_parse_duration(p, p->value, slot);
        break;
    case CONFIG_LEVELS:
        store_levels(p);
        break;
    case CONFIG_TEXT:
    case CONFIG_FILE:
    case CONFIG_DIR:
        store_text(p, o, slot);
        break;
    case CONFIG_ADDRESS:
        store_address(p, slot);
        break;
    case CONFIG_TAKE:
    case CONFIG_REST:
        take(p, o);
        break;
    case CONFIG_IGNORED:
        config_warn(p, o->why);
        break;
    case CONFIG_WARNED:
    case CONFIG_ONLY:
        check_bool(p, o);
        break;
    }
}

/* "2 3" is one value only where the rest of the line is. */
static bool is_one_word(struct config_parser *p, const struct config_option *o)
{
    size_t len = strcspn(p->value, CONFIG_BLANKS);
    if (config_option_is_text(o) || o->kind == CONFIG_TAKE ||
        o->kind == CONFIG_REST || o->kind == CONFIG_IGNORED ||
        p->value[len] == '\0') {
        return true;
    }
    char *next = p->value + len + strspn(p->value + len, CONFIG_BLANKS);
    next[strcspn(next, CONFIG_BLANKS)] = '\0';
    config_complain(p, "%s does not want '%s' behind its value", p->option,
                    config_show(p, next));
    return false;
}

/* Two limits adapt by themselves until their option is set. */
static void end_automatic(struct session_limits *limits, const void *slot)
{
    if (slot == &limits->receive_max_lenient) {
        limits->receive_max_qos2_only = false;
    } else if (slot == &limits->inflight_max) {
        limits->inflight_adaptive = false;
    }
}

void config_option_store(struct config_parser *p, const struct config_option *o)
{
    void *base = p->config;
    if (!is_one_word(p, o)) {
        return;
    }
    if (p->config->said != NULL) {
        p->config->said[o - config_options] = (struct config_said){
            .at = p->at, .secret = p->expanded && config_option_is_text(o)};
    }
    if ((o->flags & (CONFIG_LISTENER | CONFIG_TLS)) != 0) {
        struct listener_options *l = config_listener(p);
        if (l == NULL) {
            return;
        }
        base = l;
        /* Whoever says anything about TLS wants it: config_check() then asks
         * for what is missing, and never is the port left open in plain. */
        bool said_no = o->kind == CONFIG_BOOL && strcmp(p->value, "true") != 0;
        if ((o->flags & CONFIG_TLS) != 0 && !said_no) {
            l->tls.enabled = true;
        }
    }
    unsigned failures = p->failures;
    void *slot = config_option_slot(o, base);
    store(p, o, slot);
    if (p->failures == failures) {
        end_automatic(&p->config->limits, slot);
    }
}
