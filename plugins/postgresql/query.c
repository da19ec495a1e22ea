#include "plugins/postgresql/query.h"

#include "base/mem.h"
#include "plugins/kit/error_line.h"

#include <assert.h>

static const char *const placeholders[QUERY_VALUE_COUNT] = {
    [QUERY_USERNAME] = "${username}",
    [QUERY_CLIENTID] = "${clientid}",
    [QUERY_PEERHOST] = "${peerhost}",
    [QUERY_CERT_COMMON_NAME] = "${cert_common_name}",
};

/* ---- tokens. The functions return a size in bytes; 0 means unterminated. */
enum token_kind {
    TOKEN_OTHER,
    TOKEN_QUOTED,
    TOKEN_PLACEHOLDER,
    TOKEN_NUMBERED
};

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' ||
           (unsigned char)c >= 0x80;
}

/* `p` points to the opening quote. */
static size_t quoted_size(const char *p, bool backslash_escapes)
{
    for (size_t i = 1; p[i] != '\0'; i++) {
        if (p[i] == p[0] && p[i + 1] != p[0]) {
            return i + 1;
        }
        if (p[i] == p[0] ||
            (backslash_escapes && p[i] == '\\' && p[i + 1] != '\0')) {
            i++;
        }
    }
    return 0;
}

/* Block comments nest. */
static size_t comment_size(const char *p)
{
    size_t depth = 0;
    for (size_t i = 0; p[i] != '\0'; i++) {
        if (p[i] == '/' && p[i + 1] == '*') {
            depth++;
            i++;
        } else if (p[i] == '*' && p[i + 1] == '/') {
            i++;
            if (--depth == 0) {
                return i + 1;
            }
        }
    }
    return 0;
}

/* Identifiers may contain '$'. */
static size_t word_size(const char *p)
{
    size_t size = 1;
    while (is_letter(p[size]) || is_digit(p[size]) ||
           (p[size] == '$' && p[size + 1] != '{')) {
        size++;
    }
    return size;
}

/* `p` points to '$'. */
static size_t dollar_size(const char *p, enum token_kind *kind)
{
    if (p[1] == '{') {
        const char *brace = strchr(p, '}');
        *kind = TOKEN_PLACEHOLDER;
        return brace == NULL ? 0 : (size_t)(brace - p) + 1;
    }
    if (is_digit(p[1])) {
        *kind = TOKEN_NUMBERED;
        return 2;
    }
    size_t tag = 1;
    while (is_letter(p[tag]) || is_digit(p[tag])) {
        tag++;
    }
    if (p[tag++] != '$') {
        return 1;
    }
    /* $$text$$ or $tag$text$tag$ */
    const char *end = memmem(p + tag, strlen(p + tag), p, tag);
    *kind = TOKEN_QUOTED;
    return end == NULL ? 0 : (size_t)(end - p) + tag;
}

static size_t token_size(const char *p, enum token_kind *kind)
{
    *kind = TOKEN_OTHER;
    if (p[0] == '\'' || p[0] == '"') {
        *kind = TOKEN_QUOTED;
        return quoted_size(p, false);
    }
    if ((p[0] == 'E' || p[0] == 'e') && p[1] == '\'') {
        size_t size = quoted_size(p + 1, true);
        *kind = TOKEN_QUOTED;
        return size == 0 ? 0 : size + 1;
    }
    if (p[0] == '-' && p[1] == '-') {
        return strcspn(p, "\r\n");
    }
    if (p[0] == '/' && p[1] == '*') {
        return comment_size(p);
    }
    if (p[0] == '$') {
        return dollar_size(p, kind);
    }
    return is_letter(p[0]) ? word_size(p) : 1;
}

/* ---- parsing */
static bool find_placeholder(struct bytes text, enum query_value *value)
{
    for (unsigned i = 0; i < QUERY_VALUE_COUNT; i++) {
        if (bytes_equal_str(text, placeholders[i])) {
            *value = (enum query_value)i;
            return true;
        }
    }
    return false;
}

static int add_parameter(struct query *query, struct buf *sql,
                         enum query_value value, char *error)
{
    if (query->parameter_count == QUERY_PARAMETERS_MAX) {
        return error_line(error, "more than %u placeholders",
                          QUERY_PARAMETERS_MAX);
    }
    query->parameters[query->parameter_count++] = value;
    /* The spaces keep it apart from a word or a digit beside it. */
    buf_printf(sql, " $%u ", query->parameter_count);
    return 0;
}

/* As a plain string, it would silently match no client, or the wrong rows. */
static bool is_emqx4_placeholder(struct bytes token)
{
    return token.len == 4 && token.p[0] == '\'' && token.p[1] == '%' &&
           strchr("ucaC", token.p[2]) != NULL;
}

static int add_quoted(struct query *query, struct buf *sql, struct bytes token,
                      char *error)
{
    enum query_value value;
    assert(token.len >= 2);
    if (find_placeholder(bytes_of(token.p + 1, token.len - 2), &value)) {
        return add_parameter(query, sql, value, error);
    }
    if (is_emqx4_placeholder(token)) {
        return error_line(error,
                          "%.4s is a placeholder of EMQX 4; write ${username} "
                          "for '%%u', ${clientid} for '%%c', ${peerhost} for "
                          "'%%a' and ${cert_common_name} for '%%C'",
                          (const char *)token.p);
    }
    if (memmem(token.p, token.len, "${", 2) != NULL) {
        return error_line(error, "a placeholder cannot be part of a longer "
                                 "string; join the parts, as in "
                                 "'site-' || ${username}, or write the level "
                                 "%%u or %%c in a rule's topic");
    }
    buf_add(sql, token.p, token.len);
    return 0;
}

static int add_token(struct query *query, struct buf *sql, enum token_kind kind,
                     struct bytes token, char *error)
{
    enum query_value value;
    switch (kind) {
    case TOKEN_QUOTED:
        return add_quoted(query, sql, token, error);
    case TOKEN_PLACEHOLDER:
        if (find_placeholder(token, &value)) {
            return add_parameter(query, sql, value, error);
        }
        return error_line(error,
                          "unknown placeholder %.*s; use ${username}, "
                          "${clientid}, ${peerhost} or ${cert_common_name}",
                          token.len < 40 ? (int)token.len : 40,
                          (const char *)token.p);
    case TOKEN_NUMBERED:
        return error_line(error, "numbered parameters such as $1 are not "
                                 "supported; use a placeholder such as "
                                 "${username}");
    case TOKEN_OTHER:
        break;
    }
    buf_add(sql, token.p, token.len);
    return 0;
}

int query_parse(struct query *out, const char *text, char *error)
{
    struct buf sql = {0};
    int status = 0;
    *out = (struct query){0};
    /* EMQX's configuration quotes queries. No statement starts like this. */
    if (text[0] == '"') {
        return error_line(error, "remove the double quotes around the query");
    }
    for (const char *p = text; status == 0 && *p != '\0';) {
        enum token_kind kind;
        size_t size = token_size(p, &kind);
        status = size > 0 ? add_token(out, &sql, kind, bytes_of(p, size), error)
                          : error_line(error,
                                       "the quote, comment or placeholder that "
                                       "starts at byte %zu is not closed",
                                       (size_t)(p - text) + 1);
        p += size;
    }
    if (status == 0) {
        buf_add_u8(&sql, 0);
        out->sql = mem_strdup((const char *)sql.data);
    } else {
        out->parameter_count = 0;
    }
    buf_close(&sql);
    return status;
}

/* ---- parameters */
static bool uses(const struct query *query, enum query_value value)
{
    for (unsigned i = 0; i < query->parameter_count; i++) {
        if (query->parameters[i] == value) {
            return true;
        }
    }
    return false;
}

/* One terminated string for each enum query_value; empty if it is not used. */
bool query_encode(const struct query *query, const struct bytes *values,
                  struct buf *out)
{
    for (unsigned i = 0; i < QUERY_VALUE_COUNT; i++) {
        if (values[i].len > 0 && uses(query, (enum query_value)i)) {
            if (memchr(values[i].p, 0, values[i].len) != NULL) {
                return false;
            }
            buf_add(out, values[i].p, values[i].len);
        }
        buf_add_u8(out, 0);
    }
    return true;
}

void query_bind(const struct query *query, struct bytes encoded,
                const char **parameters)
{
    const char *values[QUERY_VALUE_COUNT];
    const char *p = (const char *)encoded.p;
    for (unsigned i = 0; i < QUERY_VALUE_COUNT; i++) {
        bool nullable = i == QUERY_PEERHOST || i == QUERY_CERT_COMMON_NAME;
        values[i] = nullable && *p == '\0' ? NULL : p;
        p += strlen(p) + 1;
    }
    assert(p == (const char *)encoded.p + encoded.len);
    for (unsigned i = 0; i < query->parameter_count; i++) {
        parameters[i] = values[query->parameters[i]];
    }
}

void query_close(struct query *query)
{
    mem_free(query->sql);
    *query = (struct query){0};
}
