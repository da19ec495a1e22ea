#include "broker/bridge/topics.h"

#include "base/mem.h"
#include "broker/mqtt/topic.h"

#include <stdio.h>
#include <strings.h>

#define WORDS_MAX 5u

/* The next word, or a text in quotes; NULL: there is none. */
static char *take_word(const char **line)
{
    const char *c = *line + strspn(*line, " \t");
    if (*c == '\0') {
        return NULL;
    }
    bool quoted = *c == '"';
    c += quoted ? 1 : 0;
    size_t size = strcspn(c, quoted ? "\"" : " \t");
    *line = c + size + (quoted && c[size] == '"' ? 1 : 0);
    return mem_strndup(c, size);
}

static bool take_direction(struct topic_rule *r, const char *word)
{
    bool both = word != NULL && strcasecmp(word, "both") == 0;
    bool in = word != NULL && strcasecmp(word, "in") == 0;
    r->from[SIDE_LOCAL] = !in;
    r->from[SIDE_REMOTE] = both || in;
    return word == NULL || both || in || strcasecmp(word, "out") == 0;
}

static bool take_qos(struct topic_rule *r, const char *word)
{
    word = word == NULL || word[0] == '\0' ? "1" : word;
    bool good = word[0] >= '0' && word[0] <= '2' && word[1] == '\0';
    /* Messages are acknowledged on one side when they are on the other. */
    r->qos = word[0] == '0' ? 0 : 1;
    return good;
}

/* The length of "$share/NAME/" or "$queue/" at the start of a filter, or 0. */
static size_t group_length(const char *filter)
{
    struct topic_filter parsed;
    return topic_filter_parse(&parsed, bytes_str(filter)) == 0
               ? parsed.full.len - parsed.filter.len
               : 0;
}

/* A group can begin the pattern or the prefix. Messages arrive without it. */
static bool take_filter(struct topic_rule *r, enum side side,
                        const char *pattern, const char *prefix)
{
    prefix = prefix != NULL ? prefix : "";
    size_t in_pattern = group_length(pattern);
    char *whole = mem_printf("%.*s%s%s", (int)in_pattern, pattern, prefix,
                             pattern + in_pattern);
    size_t group = group_length(whole);
    size_t before = in_pattern + strlen(prefix);
    r->subscription[side] = whole;
    r->filter[side] = whole + group;
    r->prefix[side] = before > group ? before - group : 0;
    return topic_filter_valid(bytes_str(whole)) &&
           strpbrk(prefix, "+#") == NULL;
}

/* Returns NULL, or what is wrong. */
static const char *fill_rule(struct topic_rule *r, char *const *words)
{
    if (!take_direction(r, words[1])) {
        return "the direction must be out, in or both";
    }
    if (!take_qos(r, words[2])) {
        return "the QoS must be 0, 1 or 2";
    }
    if (!take_filter(r, SIDE_LOCAL, words[0], words[3]) ||
        !take_filter(r, SIDE_REMOTE, words[0], words[4])) {
        return "prefix and pattern must form a valid topic filter, with no "
               "wildcard in the prefix";
    }
    return NULL;
}

int topics_add(struct topics *t, const char *line, char *error,
               size_t error_size)
{
    char *words[WORDS_MAX] = {NULL};
    const char *rest = line;
    struct topic_rule rule = {0};
    for (size_t i = 0; i < WORDS_MAX; i++) {
        words[i] = take_word(&rest);
    }
    const char *problem = words[0] != NULL && rest[strspn(rest, " \t")] == '\0'
                              ? fill_rule(&rule, words)
                              : "expected PATTERN [out|in|both [QOS "
                                "[LOCAL-PREFIX [REMOTE-PREFIX]]]]";
    for (size_t i = 0; i < WORDS_MAX; i++) {
        mem_free(words[i]);
    }
    if (problem != NULL) {
        mem_free(rule.subscription[SIDE_LOCAL]);
        mem_free(rule.subscription[SIDE_REMOTE]);
        (void)snprintf(error, error_size, "invalid topic '%.80s': %s", line,
                       problem);
        return -1;
    }
    t->v = mem_grow(t->v, &t->cap, t->count + 1, sizeof *t->v);
    t->v[t->count++] = rule;
    return 0;
}

void topics_close(struct topics *t)
{
    for (size_t i = 0; i < t->count; i++) {
        mem_free(t->v[i].subscription[SIDE_LOCAL]);
        mem_free(t->v[i].subscription[SIDE_REMOTE]);
    }
    mem_free(t->v);
    *t = (struct topics){0};
}

/* False when it has no name there: "a/#" matches "a" too, which is without the
 * prefix "a/"; and what is left may begin with a '$', which a wildcard does not
 * stand for [MQTT-4.7.2-1]. */
static bool rename_topic(const struct topic_rule *r, enum side side,
                         struct bytes topic, struct buf *out)
{
    enum side to = side == SIDE_LOCAL ? SIDE_REMOTE : SIDE_LOCAL;
    size_t before = r->prefix[side];
    if (topic.len < before) {
        return false;
    }
    buf_clear(out);
    buf_add(out, r->filter[to], r->prefix[to]);
    buf_add(out, topic.p + before, topic.len - before);
    return topic_matches(bytes_str(r->filter[to]), buf_bytes(out));
}

const struct topic_rule *topics_carry(const struct topics *t, enum side side,
                                      struct bytes topic, struct buf *out)
{
    for (size_t i = 0; i < t->count; i++) {
        const struct topic_rule *r = &t->v[i];
        if (r->from[side] && topic_matches(bytes_str(r->filter[side]), topic) &&
            rename_topic(r, side, topic, out)) {
            return r;
        }
    }
    return NULL;
}
