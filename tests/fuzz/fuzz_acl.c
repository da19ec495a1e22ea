/* ACL files: the tree of levels against reading the file line by line. The
 * input's first line is "user TAB client id TAB topic", the rest is the file.
 */
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "plugins/acl/rules.h"

#include <assert.h>

#define DENY 4u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct query {
    struct bytes user, client, topic;
};

static bool has(struct bytes b, char c)
{
    return b.len > 0 && memchr(b.p, c, b.len) != NULL;
}

static struct bytes cut(struct bytes *rest, char separator)
{
    const uint8_t *at =
        rest->len == 0 ? NULL : memchr(rest->p, separator, rest->len);
    struct bytes out = *rest;
    *rest = bytes_of(NULL, 0);
    if (at != NULL) {
        size_t n = (size_t)(at - out.p);
        *rest = bytes_of(at + 1, out.len - n - 1);
        out.len = n;
    }
    return out;
}

static struct bytes word(struct bytes *rest)
{
    struct bytes out = *rest;
    size_t n = 0;
    while (n < out.len && out.p[n] != ' ' && out.p[n] != '\t') {
        n++;
    }
    out.len = n;
    while (n < rest->len && (rest->p[n] == ' ' || rest->p[n] == '\t')) {
        n++;
    }
    *rest = bytes_of(rest->p + n, rest->len - n);
    return out;
}

static unsigned take_access(struct bytes *rest)
{
    struct bytes after = *rest;
    struct bytes w = word(&after);
    if (after.len == 0) {
        return RULES_READ | RULES_WRITE;
    }
    *rest = after;
    return lines_is_keyword(w, "read")        ? RULES_READ
           : lines_is_keyword(w, "write")     ? RULES_WRITE
           : lines_is_keyword(w, "readwrite") ? RULES_READ | RULES_WRITE
                                              : DENY;
}

/* The pattern with the names in place; false when it is not for this client. */
static bool substitute(const struct query *q, struct bytes filter,
                       struct buf *out)
{
    for (size_t i = 0; i < filter.len; i++) {
        uint8_t next = i + 1 < filter.len ? filter.p[i + 1] : 0;
        if (filter.p[i] != '%' || (next != 'c' && next != 'u')) {
            buf_add_u8(out, filter.p[i]);
            continue;
        }
        struct bytes name = next == 'c' ? q->client : q->user;
        if ((next == 'u' && name.len == 0) || has(name, '/')) {
            return false;
        }
        buf_add(out, name.p, name.len);
        i++;
    }
    return true;
}

/* Of lines of this kind for this client: all access that matches. */
static unsigned gather(const struct query *q, struct lines *lines, bool pattern)
{
    unsigned found = 0;
    bool mine = q->user.len == 0;
    struct bytes line;
    lines->at = 0;
    while (lines_next(lines, &line)) {
        line = rules_cut_comment(line);
        struct bytes kind = word(&line);
        if (lines_is_keyword(kind, "user")) {
            mine = bytes_equal(line, q->user);
            continue;
        }
        if (lines_is_keyword(kind, "pattern") != pattern ||
            (!pattern && !mine)) {
            continue;
        }
        struct buf filter = {0};
        unsigned access = take_access(&line);
        bool dollar = q->topic.p[0] == '$' && line.p[0] != '$';
        if (!dollar && pattern && substitute(q, line, &filter) &&
            topic_matches(buf_bytes(&filter), q->topic)) {
            found |= access;
        }
        if (!dollar && !pattern && topic_matches(line, q->topic)) {
            found |= access;
        }
        buf_close(&filter);
    }
    return found;
}

/* May patterns say anything of this client? */
static bool is_safe(const struct query *q, struct lines *lines)
{
    struct bytes line;
    bool safe = !has(q->client, '+') && !has(q->client, '#') &&
                !has(q->user, '+') && !has(q->user, '#');
    lines->at = 0;
    while (safe && lines_next(lines, &line)) {
        line = rules_cut_comment(line);
        struct bytes kind = word(&line);
        if (!lines_is_keyword(kind, "pattern") || take_access(&line) != DENY) {
            continue;
        }
        for (size_t i = 0; i + 1 < line.len; i++) {
            if (line.p[i] == '%' &&
                ((line.p[i + 1] == 'c' && has(q->client, '/')) ||
                 (line.p[i + 1] == 'u' && has(q->user, '/')))) {
                safe = false;
            }
        }
    }
    return safe;
}

static bool reference(const struct query *q, struct lines *lines,
                      enum rules_access access)
{
    unsigned own = gather(q, lines, false);
    if ((own & (DENY | access)) != 0) {
        return (own & DENY) == 0;
    }
    if (!is_safe(q, lines)) {
        return false;
    }
    unsigned found = gather(q, lines, true);
    return (found & DENY) == 0 && (found & access) != 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes rest = bytes_of(data, size);
    struct bytes head = cut(&rest, '\n');
    struct query q;
    q.user = cut(&head, '\t');
    q.client = cut(&head, '\t');
    q.topic = head;
    struct lines lines;
    struct rules *r = NULL;
    char error[256] = "";
    lines_of(&lines, rest, "acl");
    int rc = rules_create(&r, &lines, error, sizeof error);
    assert((rc == 0) == (error[0] == '\0'));
    if (rc == 0 && topic_name_valid(q.topic)) {
        assert(rules_allow(r, q.client, q.user, RULES_READ, q.topic) ==
               reference(&q, &lines, RULES_READ));
        assert(rules_allow(r, q.client, q.user, RULES_WRITE, q.topic) ==
               reference(&q, &lines, RULES_WRITE));
    }
    rules_destroy(r);
    lines_close(&lines);
    return 0;
}
