#include "admin/http/core/router.h"

#include "admin/json/text.h"

const char *http_method_name(enum http_method m)
{
    switch (m) {
    case HTTP_GET:
        return "GET";
    case HTTP_POST:
        return "POST";
    case HTTP_PUT:
        return "PUT";
    case HTTP_DELETE:
        return "DELETE";
    case HTTP_PATCH:
        return "PATCH";
    case HTTP_OTHER:
        break;
    }
    return "?";
}

enum http_method http_method_parse(struct bytes name)
{
    static const enum http_method all[] = {HTTP_GET, HTTP_POST, HTTP_PUT,
                                           HTTP_DELETE, HTTP_PATCH};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (bytes_equal_str(name, http_method_name(all[i]))) {
            return all[i];
        }
    }
    return 0;
}

bool role_allows(enum role has, enum role needed)
{
    if (needed == ROLE_NONE || has == ROLE_PEER || has == needed ||
        (needed == ROLE_ANY && has != ROLE_NONE)) {
        return true;
    }
    return has == ROLE_ADMINISTRATOR && needed != ROLE_PEER;
}

const char *role_name(enum role r)
{
    switch (r) {
    case ROLE_VIEWER:
        return "viewer";
    case ROLE_MONITOR:
        return "monitor";
    case ROLE_PUBLISHER:
        return "publisher";
    case ROLE_BACKUP:
        return "backup";
    case ROLE_ADMINISTRATOR:
        return "administrator";
    case ROLE_NONE:
    case ROLE_ANY:
    case ROLE_PEER:
        break;
    }
    return "";
}

enum role role_parse(struct bytes name)
{
    static const enum role all[] = {ROLE_VIEWER, ROLE_PUBLISHER, ROLE_BACKUP,
                                    ROLE_MONITOR, ROLE_ADMINISTRATOR};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        if (bytes_equal_str(name, role_name(all[i]))) {
            return all[i];
        }
    }
    return ROLE_NONE;
}

/* The segment that begins at p[*at] (a '/'), without it; moves behind it. */
static struct bytes next_segment(struct bytes path, size_t *at)
{
    size_t from = *at + 1;
    size_t end = from;
    while (end < path.len && path.p[end] != '/') {
        end++;
    }
    *at = end;
    return bytes_of(path.p + from, end - from);
}

static bool take_parameter(struct route_parameters *out, struct bytes segment)
{
    size_t at = out->text.len;
    if (segment.len == 0 || out->count == ROUTE_PARAMETERS_MAX ||
        !text_decode(&out->text, segment, false)) {
        return false;
    }
    out->v[out->count++] = bytes_of(out->text.data + at, out->text.len - at);
    return true;
}

/* Rules most routes out at their first characters. */
static bool begins_alike(const char *pattern, struct bytes path)
{
    size_t i = 0;
    while (i < path.len && pattern[i] != '\0' && pattern[i] != '{' &&
           (uint8_t)pattern[i] == path.p[i]) {
        i++;
    }
    return pattern[i] == '\0' || pattern[i] == '{';
}

static bool fits(const char *pattern, struct bytes path,
                 struct route_parameters *out)
{
    struct bytes want = bytes_str(pattern);
    size_t i = 0;
    size_t j = 0;
    buf_clear(&out->text);
    out->count = 0;
    while (i < want.len && j < path.len && path.p[j] == '/') {
        struct bytes a = next_segment(want, &i);
        struct bytes b = next_segment(path, &j);
        bool parameter = a.len > 0 && a.p[0] == '{';
        if (parameter ? !take_parameter(out, b) : !bytes_equal(a, b)) {
            return false;
        }
    }
    return i == want.len && j == path.len;
}

const struct route *route_find(const struct route *routes, size_t count,
                               enum http_method method, struct bytes path,
                               struct route_parameters *out, unsigned *allowed)
{
    *allowed = 0;
    /* Decoding never makes text longer: what points into it stays. */
    (void)buf_reserve(&out->text, path.len + 1);
    /* A trailing slash is ignored, except by DELETE: "/banned/" is what a
     * script sends when the name of the one ban to delete is empty. */
    if (method != HTTP_DELETE && path.len > 1 && path.p[path.len - 1] == '/') {
        path.len--;
    }
    for (size_t i = 0; i < count; i++) {
        if (!begins_alike(routes[i].pattern, path) ||
            !fits(routes[i].pattern, path, out)) {
            continue;
        }
        if (routes[i].method == method) {
            return &routes[i];
        }
        *allowed |= routes[i].method;
    }
    return NULL;
}
