/* Splits a configuration file into lines, and a line into name and value. */
#include "broker/config/parser.h"

#include "base/mem.h"
#include "base/text.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#define READ_BYTES 4096u

/* Text that was pasted from a web page has these in place of spaces. */
#define NO_BREAK_SPACE "\xC2\xA0"

/* The length of the space, tab or no-break space at `text`; else 0. */
static size_t space_length(const char *text)
{
    if (text[0] == ' ' || text[0] == '\t') {
        return 1;
    }
    return strncmp(text, NO_BREAK_SPACE, 2) == 0 ? 2 : 0;
}

static char *skip_spaces(char *text)
{
    for (size_t len = space_length(text); len > 0; len = space_length(text)) {
        text += len;
    }
    return text;
}

/* The length of `text` without trailing spaces and, if `comments` is true,
 * without a comment: a "#" at the start of a word, and all that follows. */
static size_t value_length(char *text, bool comments)
{
    size_t len = 0;
    char *word = skip_spaces(text);
    while (*word != '\0' && !(comments && *word == '#')) {
        while (*word != '\0' && space_length(word) == 0) {
            word++;
        }
        len = (size_t)(word - text);
        word = skip_spaces(word);
    }
    return len;
}

/* A path may contain " #". If a file with the whole name exists, it is meant.
 */
static void keep_comment_in_path(struct config_parser *p, const char *comment,
                                 size_t len)
{
    char *path = mem_printf("%s%.*s", p->value, (int)len, comment);
    if (strlen(path) < sizeof(p->value) && access(path, F_OK) == 0) {
        memcpy(p->value, path, strlen(path) + 1);
    }
    mem_free(path);
}

static void parse_value(struct config_parser *p, const struct config_option *o,
                        char *text)
{
    bool verbatim =
        (o->flags & CONFIG_VERBATIM) != 0 || o->take == config_take_bridge;
    size_t whole = value_length(text, false);
    size_t uncommented = value_length(text, true);
    size_t len = verbatim ? whole : uncommented;
    memcpy(p->written, text, len);
    p->written[len] = '\0';
    if (len == 0) {
        config_complain(p, "%s needs a value", p->option);
        return;
    }
    if (!verbatim && text[0] == '=') {
        config_complain(
            p, "%s: separate the name and the value with a space, not with '='",
            p->option);
        return;
    }
    if (!config_expand(p)) {
        return;
    }
    if (len < whole && (config_option_is_text(o) || o->kind == CONFIG_REST)) {
        keep_comment_in_path(p, text + len, whole - len);
    }
    if (len > uncommented && config_option_is_text(o)) {
        config_warn(p, "does not allow a comment; the '#' and the text after "
                       "it are part of the value");
    }
    config_option_store(p, o);
}

/* Names ignore letter case, except for the part that a plugin receives. */
static void lower_name(char *name)
{
    const char *plugin_part = strcasestr(name, "_opt_");
    size_t len = plugin_part == NULL
                     ? strlen(name)
                     : (size_t)(plugin_part - name) + strlen("_opt_");
    for (size_t i = 0; i < len; i++) {
        name[i] = (char)tolower((unsigned char)name[i]);
    }
}

static void parse_line(struct config_parser *p, char *line)
{
    char *name = skip_spaces(line);
    if (*name == '\0' || *name == '#') {
        return;
    }
    char *end = name;
    while (*end != '\0' && space_length(end) == 0) {
        end++;
    }
    char *value = skip_spaces(end);
    *end = '\0';
    lower_name(name);
    p->option = name;
    p->expanded = false;
    const struct config_option *o = config_option_find(name);
    if (o == NULL || strchr(name, '=') != NULL) {
        config_option_refuse(p);
    } else {
        parse_value(p, o, value);
    }
}

/* `text` ends with a line feed. */
static void parse_lines(struct config_parser *p, char *text, size_t size)
{
    for (char *line = text; line < text + size;) {
        char *end = memchr(line, '\n', (size_t)(text + size - line));
        assert(end != NULL);
        size_t len = (size_t)(end - line);
        *end = '\0';
        p->at.line++;
        if (len > CONFIG_LINE_MAX - 2) {
            config_complain(p, "the line is longer than %d bytes",
                            CONFIG_LINE_MAX - 2);
        } else if (strlen(line) != len) {
            config_complain(
                p, "the line contains a NUL byte; save the file as UTF-8");
        } else {
            parse_line(p, line);
        }
        line = end + 1;
    }
}

/* Returns NULL, or the reason why the file cannot be read. */
static const char *read_text(FILE *f, struct buf *out)
{
    struct buf raw = {0};
    size_t n = 0;
    do {
        n = fread(buf_reserve(&raw, READ_BYTES), 1, READ_BYTES, f);
        raw.len += n;
    } while (n > 0 && raw.len <= CONFIG_FILE_MAX);
    const char *reason = NULL;
    if (ferror(f)) {
        reason = strerror(errno);
    } else if (raw.len > CONFIG_FILE_MAX) {
        reason = "it is larger than 16 MiB";
    } else if (text_decode_file(out, buf_bytes(&raw)) != 0) {
        reason = "it is not valid UTF-16; save it as UTF-8";
    }
    buf_close(&raw);
    return reason;
}

void config_read_stream(struct config_parser *p, FILE *f, const char *name)
{
    struct config *c = p->config;
    assert(c->source_count < CONFIG_SOURCES_MAX);
    char *source = mem_strdup(name);
    c->sources[c->source_count++] = source;
    p->at = (struct config_origin){.file = source};
    /* As in Mosquitto, a listener, plugin or bridge ends with its file. */
    p->listener = &p->standard.options;
    p->plugin = NULL;
    p->bridging = false;
    p->in_sink = false;
    struct buf text = {0};
    const char *reason = read_text(f, &text);
    if (reason != NULL) {
        fprintf(p->errors, "%s: cannot be read: %s\n", name, reason);
        p->failures++;
    } else if (text.len > 0) {
        if (text.data[text.len - 1] != '\n') {
            buf_add_u8(&text, '\n');
        }
        parse_lines(p, (char *)text.data, text.len);
    }
    buf_close(&text);
}
