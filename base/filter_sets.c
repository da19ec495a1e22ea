#include "base/filter_sets.h"

#include <string.h>

static struct bytes take_level(struct bytes *rest)
{
    const uint8_t *slash =
        rest->len > 0 ? memchr(rest->p, '/', rest->len) : NULL;
    struct bytes level = *rest;
    if (slash == NULL) {
        *rest = (struct bytes){0};
        return level;
    }
    level.len = (size_t)(slash - level.p);
    *rest = bytes_of(slash + 1, rest->len - level.len - 1);
    return level;
}

/* [MQTT-4.7.2-1] */
static bool is_hidden_from(struct bytes name, struct bytes filter)
{
    return name.len > 0 && name.p[0] == '$' && filter.len > 0 &&
           (filter.p[0] == '+' || filter.p[0] == '#');
}

bool filter_covers(struct bytes filter, struct bytes wanted)
{
    bool more = true; /* levels of `wanted`; p is NULL after the last */
    if (is_hidden_from(wanted, filter)) {
        return false;
    }
    while (filter.p != NULL) {
        struct bytes f = take_level(&filter);
        if (bytes_equal_str(f, "#")) {
            return true; /* it matches its parent level too */
        }
        if (!more) {
            return false;
        }
        struct bytes w = take_level(&wanted);
        more = wanted.p != NULL;
        if (bytes_equal_str(w, "#") ||
            (!bytes_equal_str(f, "+") && !bytes_equal(f, w))) {
            return false;
        }
    }
    return !more;
}

bool filter_overlaps(struct bytes a, struct bytes b)
{
    if (is_hidden_from(a, b) || is_hidden_from(b, a)) {
        return false;
    }
    while (!bytes_equal_str(a, "#") && !bytes_equal_str(b, "#")) {
        if (a.p == NULL || b.p == NULL) {
            return a.p == b.p;
        }
        struct bytes x = take_level(&a);
        struct bytes y = take_level(&b);
        if (!bytes_equal(x, y) && !bytes_equal_str(x, "+") &&
            !bytes_equal_str(y, "+")) {
            return false;
        }
    }
    return true;
}
