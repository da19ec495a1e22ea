#include "broker/config/plugin_lists.h"

#include "broker/mqtt/topic.h"

#include <assert.h>
#include <string.h>

#define SPACES " \t"

/* Each check returns a warning, or NULL. */
typedef const char *check_fn(const char *value);

static bool is_json_list(const char *text)
{
    return text[0] == '[' && text[1 + strspn(text + 1, SPACES)] == '"';
}

static const char *second_word(const char *text)
{
    text += strcspn(text, SPACES);
    return text + strspn(text, SPACES);
}

static const char *check_filter(const char *text, size_t size)
{
    if (is_json_list(text) || memchr(text, ',', size) != NULL ||
        memchr(text, ' ', size) != NULL) {
        return "has one topic filter, including its commas, spaces and "
               "brackets; for several filters, repeat the line";
    }
    return topic_filter_valid(bytes_of(text, size))
               ? NULL
               : "has an invalid topic filter; '+' and '#' must each fill a "
                 "level, and '#' must be the last";
}

static const char *check_topic(const char *value)
{
    return check_filter(value, strlen(value));
}

static const char *check_subscription(const char *value)
{
    return check_filter(value, strcspn(value, SPACES));
}

static const char *check_rule(const char *value)
{
    return check_subscription(second_word(value));
}

static const char *check_header(const char *value)
{
    size_t name = strcspn(value, ":\"[{=," SPACES);
    return name > 0 && value[name] == ':'
               ? NULL
               : "is not a valid header; write one NAME: VALUE on each line";
}

static const char *check_claim(const char *value)
{
    const char *wanted = second_word(value);
    return is_json_list(wanted) || strchr(wanted, ',') != NULL
               ? "requires one value, including its commas and brackets; to "
                 "require several values, repeat the line"
               : NULL;
}

static const char *check_scope(const char *value)
{
    return strchr(value, ',') != NULL ? "reads a comma as part of a scope's "
                                        "name; separate scopes with spaces"
                                      : NULL;
}

/* All other options of shipped plugins have one value. */
static const struct {
    const char *plugin, *option;
    check_fn *check; /* NULL: the plugin refuses every invalid item */
} lists[] = {
    {"auto-subscribe", "topic", check_subscription},
    {"http", "header", check_header},
    {"jwt", "claim", check_claim},
    {"jwt", "key", NULL},
    {"jwt", "scope", check_scope},
    {"rewrite", "rule", check_rule},
    {"webhook", "header", check_header},
    {"webhook", "topic", check_topic},
};

bool config_plugin_has_template(const struct plugin_spec *spec,
                                const char *rest)
{
    bool is_last_word = strpbrk(rest, " \t") == NULL;
    return strcmp(spec->plugin, "auto-subscribe") == 0 ||
           (strcmp(spec->plugin, "rewrite") == 0 && is_last_word);
}

static bool has_foreign_placeholder(const char *plugin, const char *value)
{
    return (strcmp(plugin, "http") == 0 || strcmp(plugin, "jwt") == 0) &&
           (strstr(value, "${clientid}") != NULL ||
            strstr(value, "${username}") != NULL);
}

static const char *check_last(const struct plugin_spec *spec)
{
    const struct plugin_option *last = &spec->options[spec->option_count - 1];
    if (has_foreign_placeholder(spec->plugin, last->value)) {
        return "does not replace ${clientid} or ${username}; write %c or %u";
    }
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        if (strcmp(spec->plugin, lists[i].plugin) == 0 &&
            strcmp(last->name, lists[i].option) == 0) {
            return lists[i].check != NULL ? lists[i].check(last->value) : NULL;
        }
    }
    for (const struct plugin_option *o = spec->options; o < last; o++) {
        if (strcmp(o->name, last->name) == 0) {
            return "appears more than once; the last value is used";
        }
    }
    return NULL;
}

void config_check_plugin_option(struct config_parser *p,
                                const struct plugin_spec *spec)
{
    assert(spec->option_count > 0);
    /* A bridge has its own syntax; see bridge.c. */
    bool is_known = strchr(spec->plugin, '/') == NULL &&
                    strcmp(spec->plugin, "bridge") != 0;
    const char *warning = is_known ? check_last(spec) : NULL;
    if (warning != NULL) {
        config_warn(p, warning);
    }
}
