#include "plugins/rewrite/rules.h"

#include "base/mem.h"
#include "plugins/kit/filter.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>
#include <stdio.h>

#define STEPS_MAX  10000u
#define GROUPS_MAX 10u

struct rules {
    struct rule {
        unsigned actions; /* of enum rules_action */
        char *source, *destination;
        pcre2_code *pattern;
    } v[RULES_MAX];
    size_t count;
    pcre2_match_context *context;
};

struct rules *rules_create(void)
{
    struct rules *r = mem_zalloc(1, sizeof *r);
    r->context = pcre2_match_context_create(NULL);
    if (r->context == NULL) {
        mem_free(r);
        return NULL;
    }
    (void)pcre2_set_match_limit(r->context, STEPS_MAX);
    (void)pcre2_set_depth_limit(r->context, STEPS_MAX);
    return r;
}

void rules_destroy(struct rules *r)
{
    if (r == NULL) {
        return;
    }
    for (size_t i = 0; i < r->count; i++) {
        mem_free(r->v[i].source);
        mem_free(r->v[i].destination);
        pcre2_code_free(r->v[i].pattern);
    }
    pcre2_match_context_free(r->context);
    mem_free(r);
}

/* ---- reading */
static char *take_word(const char **line)
{
    const char *begin = *line + strspn(*line, " \t");
    size_t size = strcspn(begin, " \t");
    *line = begin + size;
    return mem_strndup(begin, size);
}

static unsigned action_of(const char *word)
{
    return strcmp(word, "publish") == 0     ? RULES_PUBLISH
           : strcmp(word, "subscribe") == 0 ? RULES_SUBSCRIBE
           : strcmp(word, "all") == 0       ? RULES_PUBLISH | RULES_SUBSCRIBE
                                            : 0;
}

/* What two characters stand for: a group (1 to 9), a name, or themselves. */
enum reference {
    REFERENCE_NONE = 0,
    REFERENCE_CLIENT_ID = 10,
    REFERENCE_USERNAME
};

static unsigned reference_at(const char *text)
{
    if (text[0] == '$' && text[1] >= '1' && text[1] <= '9') {
        return (unsigned)(text[1] - '0');
    }
    return strncmp(text, "%c", 2) == 0   ? REFERENCE_CLIENT_ID
           : strncmp(text, "%u", 2) == 0 ? REFERENCE_USERNAME
                                         : REFERENCE_NONE;
}

static bool check_destination(const struct rule *rule)
{
    uint32_t groups = 0;
    (void)pcre2_pattern_info(rule->pattern, PCRE2_INFO_CAPTURECOUNT, &groups);
    for (const char *c = rule->destination; *c != '\0'; c++) {
        unsigned ref = reference_at(c);
        if (ref < REFERENCE_CLIENT_ID && ref > groups) {
            return false;
        }
    }
    return rule->destination[0] != '\0';
}

int rules_add(struct rules *r, const char *line, char *error, size_t error_size)
{
    int code = 0;
    size_t at = 0;
    if (r->count == RULES_MAX) {
        (void)snprintf(error, error_size, "rewrite: more than %u rules",
                       RULES_MAX);
        return -1;
    }
    struct rule *rule = &r->v[r->count++];
    char *action = take_word(&line);
    rule->actions = action_of(action);
    mem_free(action);
    rule->source = take_word(&line);
    char *pattern = take_word(&line);
    rule->destination = take_word(&line);
    rule->pattern =
        pcre2_compile((PCRE2_SPTR)pattern, PCRE2_ZERO_TERMINATED,
                      PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C, &code, &at, NULL);
    bool empty = pattern[0] == '\0';
    mem_free(pattern);
    if (rule->pattern == NULL) {
        char why[128] = "";
        (void)pcre2_get_error_message(code, (PCRE2_UCHAR *)why, sizeof why);
        (void)snprintf(
            error, error_size,
            "rewrite: rule %zu: invalid regular expression at offset %zu: %s",
            r->count, at, why);
        return -1;
    }
    if (rule->actions == 0 || empty || !check_destination(rule) ||
        line[strspn(line, " \t")] != '\0') {
        (void)snprintf(
            error, error_size,
            "rewrite: rule %zu is invalid; expected publish|subscribe|all "
            "SOURCE PATTERN DESTINATION, where DESTINATION may use the "
            "pattern's groups "
            "($1 to $9), the client ID (%%c) and the user name (%%u)",
            r->count);
        return -1;
    }
    return 0;
}

/* ---- applying */
static void add_group(struct buf *out, struct bytes topic, const size_t *groups,
                      unsigned group)
{
    size_t begin = groups[2 * group];
    if (begin != PCRE2_UNSET) {
        buf_add(out, topic.p + begin, groups[2 * group + 1] - begin);
    }
}

/* False when a name cannot stand there. */
static bool fill(struct buf *out, const struct rule *rule, struct bytes topic,
                 const size_t *groups, const struct rules_names *names)
{
    for (const char *c = rule->destination; *c != '\0'; c++) {
        unsigned ref = reference_at(c);
        if (ref == REFERENCE_NONE) {
            buf_add_u8(out, (uint8_t)*c);
            continue;
        }
        c++;
        if (ref < REFERENCE_CLIENT_ID) {
            add_group(out, topic, groups, ref);
            continue;
        }
        struct bytes name =
            ref == REFERENCE_CLIENT_ID ? names->client_id : names->username;
        if (!filter_takes_name(name, out->len == 0)) {
            return false;
        }
        buf_add(out, name.p, name.len);
    }
    return true;
}

static enum rules_result apply(const struct rules *r, const struct rule *rule,
                               struct bytes topic,
                               const struct rules_names *names, struct buf *out)
{
    enum rules_result result = RULES_SAME;
    pcre2_match_data *data = pcre2_match_data_create(GROUPS_MAX, NULL);
    int count = data == NULL ? PCRE2_ERROR_NOMEMORY
                             : pcre2_match(rule->pattern, topic.p, topic.len, 0,
                                           0, data, r->context);
    if (count >= 0) {
        buf_clear(out);
        bool filled =
            fill(out, rule, topic, pcre2_get_ovector_pointer(data), names);
        result = filled ? RULES_NEW : RULES_WRONG;
    } else if (count != PCRE2_ERROR_NOMATCH) {
        result = RULES_WRONG; /* it took too many steps */
    }
    pcre2_match_data_free(data);
    return result;
}

enum rules_result rules_apply(const struct rules *r, enum rules_action action,
                              struct bytes topic,
                              const struct rules_names *names, struct buf *out)
{
    for (size_t i = 0; i < r->count; i++) {
        const struct rule *rule = &r->v[i];
        if ((rule->actions & action) != 0 &&
            filter_covers(bytes_str(rule->source), topic)) {
            return apply(r, rule, topic, names, out);
        }
    }
    return RULES_SAME;
}
