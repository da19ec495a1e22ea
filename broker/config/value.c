/* Values of options: variables, numbers, durations, addresses, files. */
#include "broker/config/parser.h"

#include "base/mem.h"
#include "base/address.h"
#include "base/units.h"
#include "broker/config/plugin_lists.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* ---- variables */

/* The name between the braces at `text`; 0 when it is none. */
static size_t name_length(const char *text)
{
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_0123456789";
    size_t len = strspn(text, letters);
    bool digit = text[0] >= '0' && text[0] <= '9';
    return len > 0 && !digit && text[len] == '}' ? len : 0;
}

static bool append(struct config_parser *p, size_t *at, const char *text,
                   size_t len)
{
    if (len > sizeof(p->value) - 2 - *at) {
        config_complain(
            p, "%s: the value is longer than %d bytes after variable expansion",
            p->option, CONFIG_LINE_MAX - 2);
        return false;
    }
    memcpy(p->value + *at, text, len);
    *at += len;
    return true;
}

static bool append_variable(struct config_parser *p, size_t *at,
                            const char *name, size_t len)
{
    char *key = mem_strndup(name, len);
    const char *found = getenv(key);
    bool ok = false;
    if (found == NULL) {
        config_complain(p,
                        "%s: the environment variable %s is not set; for the "
                        "text ${%s}, write $${%s}",
                        p->option, key, key, key);
    } else if (strpbrk(found, "\r\n") != NULL) {
        config_complain(p,
                        "%s: the environment variable %s contains a line break",
                        p->option, key);
    } else {
        p->expanded = true;
        ok = append(p, at, found, strlen(found));
    }
    mem_free(key);
    return ok;
}

/* Whether `text`, the rest of the value, is in a topic that takes %c and %u. */
static bool is_in_topic_template(const struct config_parser *p,
                                 const char *text)
{
    const struct config_option *o = config_option_find(p->option);
    return p->plugin != NULL && o->take == config_take_plugin_option &&
           config_plugin_has_template(&p->plugin->spec, text);
}

/* Returns "%c" or "%u" if `text` starts with EMQX's form of it, or else NULL.
 * An environment variable of that name wins, unless the '$' is doubled. */
static const char *placeholder_at(const char *text)
{
    bool escaped = strncmp(text, "$${", 3) == 0;
    if (strncmp(text + escaped, "${clientid}", strlen("${clientid}")) == 0) {
        return escaped || getenv("clientid") == NULL ? "%c" : NULL;
    }
    if (strncmp(text + escaped, "${username}", strlen("${username}")) == 0) {
        return escaped || getenv("username") == NULL ? "%u" : NULL;
    }
    return NULL;
}

bool config_expand(struct config_parser *p)
{
    const char *from = p->written;
    size_t at = 0;
    while (*from != '\0') {
        size_t name;
        const char *placeholder = placeholder_at(from);
        if (placeholder != NULL && is_in_topic_template(p, from)) {
            if (!append(p, &at, placeholder, strlen(placeholder))) {
                return false;
            }
            from = strchr(from, '}') + 1;
        } else if (strncmp(from, "$${", 3) == 0) {
            if (!append(p, &at, "${", 2)) {
                return false;
            }
            from += 3;
        } else if (strncmp(from, "${", 2) != 0) {
            if (!append(p, &at, from, 1)) {
                return false;
            }
            from++;
        } else if ((name = name_length(from + 2)) == 0) {
            config_complain(p,
                            "%s: invalid variable reference; write ${NAME}, or "
                            "$${ for a literal ${",
                            p->option);
            return false;
        } else {
            if (!append_variable(p, &at, from + 2, name)) {
                return false;
            }
            from += 2 + name + 1;
        }
    }
    p->value[at] = '\0';
    return true;
}

/* ---- values */
static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

bool config_parse_number(struct config_parser *p, const char *text,
                         uint64_t min, uint64_t max, uint64_t *out)
{
    char *end = NULL;
    errno = 0;
    unsigned long long v = strtoull(text, &end, 10);
    if (errno != 0 || !is_digit(text[0]) || *end != '\0' || v < min ||
        v > max) {
        config_complain(p, "%s must be an integer from %llu to %llu, not '%s'",
                        p->option, (unsigned long long)min,
                        (unsigned long long)max, config_show(p, text));
        return false;
    }
    *out = v;
    return true;
}

bool config_parse_bool(struct config_parser *p, const char *text, bool *out)
{
    if (units_parse_switch(bytes_str(text), out)) {
        return true;
    }
    config_complain(p, "%s must be true or false, not '%s'", p->option,
                    config_show(p, text));
    return false;
}

bool config_address_ok(const char *text)
{
    struct host_port at;
    return address_parse(bytes_str(text), &at) && at.host[0] != '\0' &&
           at.port != 0;
}

bool config_address_fits(struct config_parser *p, const char *text)
{
    size_t len = strlen(text);
    if (len >= CLUSTER_ADDRESS_SIZE) {
        config_complain(p,
                        "%s: the address has %zu bytes, but the limit is %u; "
                        "use a shorter host name",
                        p->option, len, CLUSTER_ADDRESS_SIZE - 1);
    }
    return len < CLUSTER_ADDRESS_SIZE;
}

void config_set_text(char **out, const char *text)
{
    mem_free(*out);
    *out = mem_strdup(text);
}

/* ---- files */
static struct config_file *file_of(struct config *c, const void *slot)
{
    for (size_t i = 0; i < c->file_count; i++) {
        if (c->files[i].slot == slot) {
            return &c->files[i];
        }
    }
    c->files =
        mem_grow(c->files, &c->file_cap, c->file_count + 1, sizeof(*c->files));
    struct config_file *f = &c->files[c->file_count++];
    *f = (struct config_file){.slot = slot};
    return f;
}

void config_note_file(struct config_parser *p, const void *slot,
                      const char *path, const struct config_option *o)
{
    struct config_file *f = file_of(p->config, slot);
    f->option = o->name;
    config_set_text(&f->path, path);
    config_set_text(&f->shown, config_show(p, path));
    f->at = p->at;
    f->directory = o->kind == CONFIG_DIR;
    f->secret = (o->flags & CONFIG_PRIVATE) != 0;
    f->at_start = (o->flags & CONFIG_AT_START) != 0;
}
