#include "plugins/acl/rules.h"

#include "base/filter_sets.h"
#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/kit/rights.h"

#include <assert.h>
#include <stddef.h>

#define DENY       4u /* beside enum rules_access */
#define FILTER_MAX 65535u

/* A level of a filter below its parent. */
struct node {
    struct hashmap_node in_levels; /* literal levels, by parent and text */
    struct node *parent;
    struct node *plus;      /* '+' below this one */
    struct node *templates; /* levels with %c or %u below this one … */
    struct node *next;      /* … and the next of them; all nodes in `all` */
    struct node *all;
    uint8_t here;  /* access of filters that end here */
    uint8_t below; /* … that go on with '#', which means this level too */
    bool literals; /* there are some below this one */
    struct bytes text;
};

/* The lines of one user, of anonymous clients, or the patterns. */
struct section {
    struct node *root;
    struct buf readable; /* blobs: the filters of lines that allow reading */
};

struct user {
    struct hashmap_node in_users;
    struct section section;
    struct bytes name; /* behind the struct */
};

struct rules {
    struct hashmap levels; /* struct node */
    struct hashmap users;  /* struct user */
    struct node *all;
    struct section anonymous, patterns;
    size_t deny_levels; /* of the longest filter of a deny line */
    bool has_patterns;
    bool deny_client_id, deny_username; /* a deny pattern has %c, %u */
};

/* ---- the tree */
struct level_key {
    const struct node *parent;
    struct bytes text;
};

static uint64_t level_hash(const struct level_key *k)
{
    return hash_bytes(k->text.p, k->text.len) ^
           hash_u64((uint64_t)(uintptr_t)k->parent);
}

static bool level_is(const struct hashmap_node *node, const void *key)
{
    const struct node *n = container_of((struct hashmap_node *)(uintptr_t)node,
                                        struct node, in_levels);
    const struct level_key *k = key;
    return n->parent == k->parent && bytes_equal(n->text, k->text);
}

static struct node *find_literal(const struct rules *r,
                                 const struct node *parent, struct bytes text)
{
    struct level_key key = {.parent = parent, .text = text};
    struct hashmap_node *n =
        hashmap_get(&r->levels, level_hash(&key), level_is, &key);
    return n == NULL ? NULL : container_of(n, struct node, in_levels);
}

static struct node *make_node(struct rules *r, struct node *parent,
                              struct bytes text)
{
    struct node *n = mem_zalloc(1, sizeof *n + text.len + 1);
    uint8_t *copy = (uint8_t *)(n + 1);
    memcpy(copy, text.len == 0 ? copy : text.p, text.len);
    n->text = bytes_of(copy, text.len);
    n->parent = parent;
    n->all = r->all;
    r->all = n;
    return n;
}

static struct node *add_literal(struct rules *r, struct node *parent,
                                struct bytes text)
{
    struct node *n = find_literal(r, parent, text);
    if (n == NULL) {
        n = make_node(r, parent, text);
        struct level_key key = {.parent = parent, .text = n->text};
        hashmap_add(&r->levels, &n->in_levels, level_hash(&key));
        parent->literals = true;
    }
    return n;
}

static struct node *add_template(struct rules *r, struct node *parent,
                                 struct bytes text)
{
    for (struct node *n = parent->templates; n != NULL; n = n->next) {
        if (bytes_equal(n->text, text)) {
            return n;
        }
    }
    struct node *n = make_node(r, parent, text);
    n->next = parent->templates;
    parent->templates = n;
    return n;
}

static struct node *add_plus(struct rules *r, struct node *parent)
{
    if (parent->plus == NULL) {
        parent->plus = make_node(r, parent, bytes_str("+"));
    }
    return parent->plus;
}

static bool has_substitute(struct bytes text, char which)
{
    for (size_t i = 0; i + 1 < text.len; i++) {
        if (text.p[i] == '%' && text.p[i + 1] == which) {
            return true;
        }
    }
    return false;
}

/* Cuts the first level off; false when it was the last. */
static bool cut_level(struct bytes *rest, struct bytes *level)
{
    const uint8_t *slash =
        rest->len == 0 ? NULL : memchr(rest->p, '/', rest->len);
    *level = *rest;
    if (slash == NULL) {
        *rest = bytes_of(NULL, 0);
        return false;
    }
    level->len = (size_t)(slash - rest->p);
    *rest = bytes_of(slash + 1, rest->len - level->len - 1);
    return true;
}

static void add_filter(struct rules *r, struct node *root, bool pattern,
                       uint8_t access, struct bytes filter)
{
    struct node *at = root;
    struct bytes level;
    bool more = true;
    while (more) {
        more = cut_level(&filter, &level);
        if (bytes_equal_str(level, "#")) {
            at->below |= access;
            return;
        }
        if (bytes_equal_str(level, "+")) {
            at = add_plus(r, at);
        } else if (pattern &&
                   (has_substitute(level, 'c') || has_substitute(level, 'u'))) {
            at = add_template(r, at, level);
        } else {
            at = add_literal(r, at, level);
        }
    }
    at->here |= access;
}

static void add_line(struct rules *r, struct section *to, uint8_t access,
                     struct bytes filter)
{
    static const char alias[] = "$share/$queue/"; /* of $queue/ */
    if (filter.len >= strlen(alias) &&
        memcmp(filter.p, alias, strlen(alias)) == 0) {
        filter = bytes_of(filter.p + strlen("$share/"),
                          filter.len - strlen("$share/"));
    }
    add_filter(r, to->root, to == &r->patterns, access, filter);
    if ((access & RULES_READ) != 0) {
        buf_add_blob(&to->readable, filter);
    }
    size_t levels = 1;
    for (size_t i = 0; access == DENY && i < filter.len; i++) {
        levels += filter.p[i] == '/';
    }
    r->deny_levels = levels > r->deny_levels ? levels : r->deny_levels;
}

/* ---- users */
static bool user_is(const struct hashmap_node *node, const void *key)
{
    const struct user *u = container_of((struct hashmap_node *)(uintptr_t)node,
                                        struct user, in_users);
    return bytes_equal(u->name, *(const struct bytes *)key);
}

static struct user *find_user(const struct rules *r, struct bytes name)
{
    struct hashmap_node *n =
        hashmap_get(&r->users, hash_bytes(name.p, name.len), user_is, &name);
    return n == NULL ? NULL : container_of(n, struct user, in_users);
}

/* Lines of the same user may stand in several places. */
static struct section *user_section(struct rules *r, struct bytes name)
{
    struct user *u = find_user(r, name);
    if (u == NULL) {
        u = mem_zalloc(1, sizeof *u + name.len);
        memcpy(u + 1, name.p, name.len);
        u->name = bytes_of(u + 1, name.len);
        u->section.root = make_node(r, NULL, bytes_of(NULL, 0));
        hashmap_add(&r->users, &u->in_users, hash_bytes(name.p, name.len));
    }
    return &u->section;
}

/* ---- lines */
static struct bytes skip_blanks(struct bytes b)
{
    while (b.len > 0 && (b.p[0] == ' ' || b.p[0] == '\t')) {
        b = bytes_of(b.p + 1, b.len - 1);
    }
    return b;
}

/* The first word; *rest is what follows, without blanks before it. */
static struct bytes cut_word(struct bytes *rest)
{
    struct bytes word = *rest;
    size_t n = 0;
    while (n < rest->len && rest->p[n] != ' ' && rest->p[n] != '\t') {
        n++;
    }
    word.len = n;
    *rest = skip_blanks(bytes_of(rest->p + n, rest->len - n));
    return word;
}

/* What is wrong with a filter; NULL: nothing. */
static const char *filter_error(struct bytes filter)
{
    struct bytes level;
    size_t levels = 0;
    bool more = true;
    if (filter.len > FILTER_MAX) {
        return "is longer than 65535 bytes";
    }
    if (filter.len > 0 && memchr(filter.p, 0, filter.len) != NULL) {
        return "contains a null character";
    }
    while (more) {
        more = cut_level(&filter, &level);
        bool wild = level.len > 0 && (memchr(level.p, '#', level.len) != NULL ||
                                      memchr(level.p, '+', level.len) != NULL);
        if (wild && level.len > 1) {
            return "has a wildcard that is not alone in its level";
        }
        if (more && bytes_equal_str(level, "#")) {
            return "has a # that is not its last level";
        }
        if (++levels > RULES_LEVELS_MAX) {
            return "has more than 200 levels";
        }
    }
    return NULL;
}

struct parser {
    struct rules *rules;
    struct lines *lines;
    struct section *section; /* whom topic lines are for */
    char *error;
    size_t error_size;
};

/* 0: not an access type. */
static uint8_t access_of(struct bytes word)
{
    static const struct {
        const char *name;
        uint8_t access;
    } words[] = {{"read", RULES_READ},
                 {"write", RULES_WRITE},
                 {"readwrite", RULES_READ | RULES_WRITE},
                 {"deny", DENY}};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (lines_is_keyword(word, words[i].name)) {
            return words[i].access;
        }
    }
    return 0;
}

/* Takes the word of access off, if there is one. 0: unknown word. */
static uint8_t cut_access(struct bytes *rest)
{
    struct bytes after = *rest;
    uint8_t access = access_of(cut_word(&after));
    if (after.len == 0) {
        return RULES_READ | RULES_WRITE; /* one word: that is the topic */
    }
    *rest = access != 0 ? after : *rest;
    return access;
}

struct bytes rules_cut_comment(struct bytes line)
{
    struct bytes rest = line;
    bool user = lines_is_keyword(cut_word(&rest), "user");
    size_t from = line.len - rest.len;
    if (user) { /* "Sensor #1" is a name; a comment starts with "# " */
        struct bytes name = lines_cut_comment(line, from);
        struct bytes comment =
            skip_blanks(bytes_of(line.p + name.len, line.len - name.len));
        return cut_word(&comment).len == 1 ? name : line;
    }
    struct bytes second = cut_word(&rest);
    if (access_of(second) != 0) {
        return lines_cut_comment(line, line.len - rest.len);
    }
    /* Without a '/', it may be a misspelled access type before the filter #. */
    bool is_filter =
        second.len > 0 && memchr(second.p, '/', second.len) != NULL;
    return is_filter ? lines_cut_comment(line, from) : line;
}

static int take_topic(struct parser *p, bool pattern, struct bytes rest)
{
    struct rules *r = p->rules;
    const char *what = pattern ? "pattern" : "topic";
    if (rest.len == 0) {
        return lines_error(p->lines, p->error, p->error_size,
                           "\"%s\" needs a topic filter", what);
    }
    uint8_t access = cut_access(&rest);
    if (access == 0) {
        struct bytes word = cut_word(&rest);
        return lines_error(
            p->lines, p->error, p->error_size,
            "unknown access type \"%s\"; use read, write, readwrite or deny",
            LOG_TEXT(word.p, word.len));
    }
    const char *wrong = filter_error(rest);
    if (wrong != NULL) {
        return lines_error(p->lines, p->error, p->error_size,
                           "the topic filter %s", wrong);
    }
    if (pattern) {
        r->has_patterns = true;
        r->deny_client_id |= access == DENY && has_substitute(rest, 'c');
        r->deny_username |= access == DENY && has_substitute(rest, 'u');
    }
    add_line(r, pattern ? &r->patterns : p->section, access, rest);
    return 0;
}

static int take_line(struct parser *p, struct bytes line)
{
    struct bytes word = cut_word(&line);
    if (lines_is_keyword(word, "topic")) {
        return take_topic(p, false, line);
    }
    if (lines_is_keyword(word, "pattern")) {
        return take_topic(p, true, line);
    }
    if (!lines_is_keyword(word, "user")) {
        return lines_error(
            p->lines, p->error, p->error_size,
            "unknown keyword \"%s\"; a line starts with topic, user or pattern",
            LOG_TEXT(word.p, word.len));
    }
    if (line.len == 0) {
        return lines_error(p->lines, p->error, p->error_size,
                           "\"user\" needs a user name");
    }
    p->section = user_section(p->rules, line);
    return 0;
}

int rules_create(struct rules **out, struct lines *lines, char *error,
                 size_t error_size)
{
    struct rules *r = mem_zalloc(1, sizeof *r);
    r->anonymous.root = make_node(r, NULL, bytes_of(NULL, 0));
    r->patterns.root = make_node(r, NULL, bytes_of(NULL, 0));
    struct parser p = {.rules = r,
                       .lines = lines,
                       .section = &r->anonymous,
                       .error = error,
                       .error_size = error_size};
    struct bytes line;
    while (lines_next(lines, &line)) {
        int rc = take_line(&p, rules_cut_comment(line));
        if (rc != 0) {
            rules_destroy(r);
            return rc;
        }
    }
    *out = r;
    return 0;
}

void rules_destroy(struct rules *r)
{
    if (r == NULL) {
        return;
    }
    size_t cursor = 0;
    struct hashmap_node *u;
    while ((u = hashmap_next(&r->users, &cursor)) != NULL) {
        struct user *user = container_of(u, struct user, in_users);
        buf_close(&user->section.readable);
        mem_free(user);
    }
    buf_close(&r->anonymous.readable);
    buf_close(&r->patterns.readable);
    hashmap_close(&r->users);
    hashmap_close(&r->levels);
    while (r->all != NULL) {
        struct node *n = r->all;
        r->all = n->all;
        mem_free(n);
    }
    mem_free(r);
}

/* ---- deciding */
struct query {
    const struct rules *rules;
    struct bytes client_id, username;
};

/* Takes `part` off the front of *level; false when it is not there. */
static bool eat(struct bytes *level, struct bytes part)
{
    if (level->len < part.len ||
        (part.len > 0 && memcmp(level->p, part.p, part.len) != 0)) {
        return false;
    }
    *level = bytes_of(level->p + part.len, level->len - part.len);
    return true;
}

/* Is the level the template with the client's names in place? A name with '/'
 * is no level, so it never is. */
static bool template_matches(const struct query *q, struct bytes template,
                             struct bytes level)
{
    for (size_t i = 0; i < template.len; i++) {
        struct bytes part = bytes_of(template.p + i, 1);
        if (part.p[0] == '%' && i + 1 < template.len) {
            bool user = template.p[i + 1] == 'u';
            if (user || template.p[i + 1] == 'c') {
                part = user ? q->username : q->client_id;
                i++;
            }
            if (user && q->username.len == 0) {
                return false; /* an anonymous client has no such pattern */
            }
        }
        if (!eat(&level, part)) {
            return false;
        }
    }
    return level.len == 0;
}

static bool begins_with_dollar(struct bytes text)
{
    return text.len > 0 && text.p[0] == '$';
}

/* What all filters say that match the rest of the topic below `n`. Deep as the
 * deepest filter. A topic that begins with '$' matches only what does so
 * literally [MQTT-4.7.2-1]: neither a wildcard nor a client's name. */
static uint8_t gather(const struct query *q, const struct node *n,
                      struct bytes rest, bool first)
{
    bool dollar = first && begins_with_dollar(rest);
    struct bytes level;
    bool more = cut_level(&rest, &level);
    uint8_t found = dollar ? 0 : n->below;
    const struct node *next[2] = {n->literals ? find_literal(q->rules, n, level)
                                              : NULL,
                                  dollar ? NULL : n->plus};
    for (size_t i = 0; i < 2; i++) {
        if (next[i] != NULL) {
            found |= more ? gather(q, next[i], rest, false)
                          : next[i]->here | next[i]->below;
        }
    }
    for (const struct node *t = n->templates; t != NULL; t = t->next) {
        if ((dollar && !begins_with_dollar(t->text)) ||
            !template_matches(q, t->text, level)) {
            continue;
        }
        found |= more ? gather(q, t, rest, false) : t->here | t->below;
    }
    return found;
}

static bool has_any(struct bytes text, const char *characters)
{
    for (const char *c = characters; *c != '\0'; c++) {
        if (text.len > 0 && memchr(text.p, *c, text.len) != NULL) {
            return true;
        }
    }
    return false;
}

/* Names that would make a pattern mean more, or other topics, than its author
 * thought of: with a wildcard in it a name opens others' topics; with '/' it
 * would slip past a deny, which looks for it as one level. */
static bool is_dangerous(const struct query *q)
{
    const struct rules *r = q->rules;
    return has_any(q->client_id, "+#") || has_any(q->username, "+#") ||
           (r->deny_client_id && has_any(q->client_id, "/")) ||
           (r->deny_username && has_any(q->username, "/"));
}

/* NULL if the user has no lines. */
static const struct section *own_section(const struct query *q)
{
    if (q->username.len == 0) {
        return &q->rules->anonymous;
    }
    const struct user *u = find_user(q->rules, q->username);
    return u != NULL ? &u->section : NULL;
}

/* Returns DENY, `access`, or 0 if no line decides. */
static unsigned decide(const struct query *q, enum rules_access access,
                       struct bytes topic)
{
    const struct section *own = own_section(q);
    if (topic.len == 0) {
        return 0;
    }
    unsigned found = own == NULL ? 0 : gather(q, own->root, topic, true);
    if ((found & (DENY | access)) == 0 && q->rules->has_patterns) {
        found = gather(q, q->rules->patterns.root, topic, true);
        found &= is_dangerous(q) ? DENY : ~0U;
    }
    return (found & DENY) != 0 ? DENY : found & access;
}

bool rules_allow(const struct rules *r, struct bytes client_id,
                 struct bytes username, enum rules_access access,
                 struct bytes topic)
{
    const struct query q = {r, client_id, username};
    return decide(&q, access, topic) == (unsigned)access;
}

/* ---- shared subscriptions */
bool rules_deny(const struct rules *r, struct bytes client_id,
                struct bytes username, struct bytes subscription)
{
    const struct query q = {r, client_id, username};
    return decide(&q, RULES_READ, subscription) == DENY;
}

typedef bool readable_fn(const struct query *q, struct bytes line,
                         struct bytes wanted);

static void fill_pattern(struct buf *out, const struct query *q,
                         struct bytes pattern)
{
    buf_clear(out);
    for (size_t i = 0; i < pattern.len; i++) {
        struct bytes part = bytes_of(pattern.p + i, 1);
        int next = i + 1 < pattern.len ? pattern.p[i + 1] : 0;
        if (part.p[0] == '%' && (next == 'u' || next == 'c')) {
            part = next == 'u' ? q->username : q->client_id;
            i++;
        }
        buf_add(out, part.p, part.len);
    }
}

/* Does `test` hold for the filter of a line that lets the client read? */
static bool any_readable(const struct query *q, readable_fn *test,
                         struct bytes wanted)
{
    const struct section *own = own_section(q);
    struct reader lines =
        reader_of(own != NULL ? buf_bytes(&own->readable) : (struct bytes){0});
    bool found = false;
    while (!found && reader_left(&lines) > 0) {
        found = test(q, reader_blob(&lines), wanted);
    }
    struct buf filled = {0};
    lines = reader_of(buf_bytes(&q->rules->patterns.readable));
    while (!found && reader_left(&lines) > 0) {
        fill_pattern(&filled, q, reader_blob(&lines));
        found = test(q, buf_bytes(&filled), wanted);
    }
    buf_close(&filled);
    return found;
}

static bool names_group(const struct query *q, struct bytes line,
                        struct bytes subscription)
{
    return rights_names_group(line, subscription) &&
           decide(q, RULES_READ, subscription) == RULES_READ;
}

bool rules_name_group(const struct rules *r, struct bytes client_id,
                      struct bytes username, struct bytes subscription)
{
    const struct query q = {r, client_id, username};
    return any_readable(&q, names_group, subscription);
}

/* Appends the levels that two overlapping filters have in common, each with a
 * '/' after it. Returns whether both end in '#', which is left out. */
static bool intersect(struct buf *out, struct bytes a, struct bytes b)
{
    struct bytes x = {0};
    struct bytes y = {0};
    for (bool more = true; more;) {
        bool a_ends = bytes_equal_str(x, "#") || !cut_level(&a, &x);
        bool b_ends = bytes_equal_str(y, "#") || !cut_level(&b, &y);
        bool a_open = bytes_equal_str(x, "#");
        bool b_open = bytes_equal_str(y, "#");
        if (a_open && b_open) {
            return true;
        }
        struct bytes level =
            a_open || (!b_open && bytes_equal_str(x, "+")) ? y : x;
        buf_add(out, level.p, level.len);
        buf_add_u8(out, '/');
        more = (a_open || !a_ends) && (b_open || !b_ends);
    }
    return false;
}

/* A level '+' in a topic matches only wildcards. So if any topic of a length
 * escapes the deny lines, the one with '+' at each open level does. */
static bool leaves_topic(const struct query *q, struct bytes line,
                         struct bytes filter)
{
    if (!filter_overlaps(line, filter)) {
        return false;
    }
    struct buf topic = {0};
    size_t longer =
        intersect(&topic, line, filter) ? q->rules->deny_levels + 1 : 0;
    bool found = false;
    for (size_t i = 0; !found && i <= longer; i++) {
        found = topic.len > 0 &&
                decide(q, RULES_READ, bytes_of(topic.data, topic.len - 1)) ==
                    RULES_READ;
        buf_add_str(&topic, "+/");
    }
    buf_close(&topic);
    return found;
}

bool rules_allow_some(const struct rules *r, struct bytes client_id,
                      struct bytes username, struct bytes filter)
{
    const struct query q = {r, client_id, username};
    return any_readable(&q, leaves_topic, filter);
}
