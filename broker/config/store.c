/* One line's value: checked by its option's kind, and stored. */
#include "broker/config/parser.h"

#include "broker/config/switch.h"

#include <ctype.h>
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
    case CONFIG_CHOICE:
    case CONFIG_SWITCH:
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

/* Mosquitto ignores words after a value. */
static void ignore_extra(struct config_parser *p, const char *word)
{
    if (p->strict) {
        config_complain(p, "%s: unexpected '%s' after the value", p->option,
                        word);
    } else {
        config_warn_at(p, p->at, "%s: ignoring '%s' after the value", p->option,
                       config_show(p, word));
    }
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
        return;
    }
    if (n > o->max) {
        ignore_extra(p, words[o->max]);
        n = o->max;
    }
    o->take(p, words, n);
}

/* ---- by kind */
static void store_number(struct config_parser *p, const struct config_option *o,
                         void *slot)
{
    uint64_t v;
    if (!config_parse_quantity(p, o, &v)) {
        return;
    }
    if (o->kind == CONFIG_U8) {
        *(uint8_t *)slot = (uint8_t)v;
    } else if (o->kind == CONFIG_U16) {
        *(uint16_t *)slot = (uint16_t)v;
    } else if (o->kind == CONFIG_U32 || o->kind == CONFIG_MOST32) {
        *(uint32_t *)slot = (uint32_t)v;
    } else if (o->kind == CONFIG_U64 || o->kind == CONFIG_MOST64) {
        *(uint64_t *)slot = v;
    } else {
        *(size_t *)slot = (size_t)v;
    }
}

static void store_address(struct config_parser *p, char **slot)
{
    if (!config_address_fits(p, p->value)) {
        return;
    }
    if (config_address_ok(p->value)) {
        config_set_text(slot, p->value);
    } else {
        config_complain(p, "%s must be HOST:PORT, not '%s'", p->option,
                        config_show(p, p->value));
    }
}

/* A bool of which Avocet has only one value. */
static void check_bool(struct config_parser *p, const struct config_option *o)
{
    bool v;
    if (config_parse_bool(p, p->value, &v) && v != (o->min != 0)) {
        config_warn(p, o->why);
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

static void store_choice(struct config_parser *p, const struct config_option *o,
                         uint8_t *slot)
{
    for (size_t i = 0; i < sizeof o->words / sizeof o->words[0]; i++) {
        if (strcmp(p->value, o->words[i]) == 0) {
            *slot = (uint8_t)i;
            return;
        }
    }
    config_complain(p, "%s must be %s, %s or %s, not '%s'", p->option,
                    o->words[0], o->words[1], o->words[2],
                    config_show(p, p->value));
}

static void store_switch(struct config_parser *p, uint8_t *slot)
{
    for (unsigned value = 0; value < CONFIG_SWITCH_VALUES; value++) {
        if (strcmp(p->value, config_switch_name(value)) == 0) {
            *slot = (uint8_t)value;
            return;
        }
    }
    config_complain(p, "%s must be true, false or auto, not '%s'", p->option,
                    config_show(p, p->value));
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
    case CONFIG_CHOICE:
        store_choice(p, o, slot);
        break;
    case CONFIG_SWITCH:
        store_switch(p, slot);
        break;
    case CONFIG_U8:
    case CONFIG_U16:
    case CONFIG_U32:
    case CONFIG_U64:
    case CONFIG_SIZE:
    case CONFIG_MOST32:
    case CONFIG_MOST64:
        store_number(p, o, slot);
        break;
    case CONFIG_DURATION:
        (void)config_parse_expiry(p, slot);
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
        check_bool(p, o);
        break;
    }
}

/* Cuts the value after its first word, unless the rest belongs to it. "1 MB"
 * and "10 000" are left whole, for the number's parser to accept or reject. */
static void cut_extra(struct config_parser *p, const struct config_option *o)
{
    size_t len = strcspn(p->value, CONFIG_BLANKS);
    const char *rest = p->value + len + strspn(p->value + len, CONFIG_BLANKS);
    bool word = o->kind == CONFIG_BOOL || o->kind == CONFIG_BOOL_NOT ||
                o->kind == CONFIG_CHOICE || o->kind == CONFIG_WARNED ||
                o->kind == CONFIG_ADDRESS;
    bool several = config_option_is_text(o) || o->kind == CONFIG_TAKE ||
                   o->kind == CONFIG_REST || o->kind == CONFIG_IGNORED ||
                   o->kind == CONFIG_LEVELS;
    if (!several && *rest != '\0' && (word || !isalnum((unsigned char)*rest))) {
        ignore_extra(p, rest);
        p->value[len] = '\0';
    }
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
    unsigned failures = p->failures;
    cut_extra(p, o);
    if (p->failures != failures) {
        return;
    }
    if (p->config->said != NULL) {
        p->config->said[o - config_options] = (struct config_said){
            .at = p->at, .secret = p->expanded && config_option_is_text(o)};
    }
    if ((o->flags & (CONFIG_LISTENER | CONFIG_TLS)) != 0) {
        base = config_listener(p, o);
        if (base == NULL) {
            return;
        }
    }
    void *slot = config_option_slot(o, base);
    store(p, o, slot);
    /* Any TLS option asks for TLS; config_check() reports what is missing. */
    if ((o->flags & CONFIG_TLS) != 0 &&
        (o->kind != CONFIG_BOOL || *(const bool *)slot)) {
        ((struct listener_options *)base)->tls.enabled = true;
    }
    if (p->failures == failures) {
        end_automatic(&p->config->limits, slot);
    }
}
