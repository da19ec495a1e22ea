#include "admin/http/core/origin.h"

#include "base/bytes.h"
#include "base/address.h"

#include <arpa/inet.h>
#include <strings.h>

/* Without port and brackets. */
static struct bytes name_of(const char *host)
{
    return address_split(bytes_str(host)).host;
}

static bool same(struct bytes name, const char *other, size_t len)
{
    return name.len == len && len > 0 &&
           strncasecmp((const char *)name.p, other, len) == 0;
}

static bool is_address(struct bytes name)
{
    char text[INET6_ADDRSTRLEN];
    struct in6_addr any;
    if (name.len == 0 || name.len >= sizeof text) {
        return false;
    }
    memcpy(text, name.p, name.len);
    text[name.len] = '\0';
    return inet_pton(AF_INET, text, &any) == 1 ||
           inet_pton(AF_INET6, text, &any) == 1;
}

static bool is_listed(struct bytes name, const char *names)
{
    for (size_t len; names != NULL && *names != '\0'; names += len) {
        names += strspn(names, " \t");
        len = strcspn(names, " \t");
        if (same(name, names, len)) {
            return true;
        }
    }
    return false;
}

static bool is_ours(const struct origin *o)
{
    struct bytes name = name_of(o->host);
    for (size_t i = 0; i < o->proxies->url_count; i++) {
        struct bytes public =
            name_of(strstr(o->proxies->urls[i].origin, "://") + 3);
        if (same(name, (const char *)public.p, public.len)) {
            return true;
        }
    }
    return is_address(name) || same(name, "localhost", 9) ||
           same(name, o->own, strlen(o->own)) || is_listed(name, o->names);
}

/* "https://host:port" without what belongs to the scheme. */
static bool is_same_origin(const char *origin, const char *host)
{
    const char *authority = strstr(origin, "://");
    return authority != NULL && host != NULL &&
           strcasecmp(authority + 3, host) == 0;
}

bool origin_is_public(const struct proxies *proxies, const char *origin)
{
    for (size_t i = 0; origin != NULL && i < proxies->url_count; i++) {
        if (strcasecmp(origin, proxies->urls[i].origin) == 0) {
            return true;
        }
    }
    return false;
}

enum origin_verdict origin_check(const struct origin *o)
{
    if (o->host != NULL && (o->loopback || o->names != NULL) && !is_ours(o)) {
        return ORIGIN_UNKNOWN_HOST;
    }
    if (o->origin != NULL && !is_same_origin(o->origin, o->host) &&
        !origin_is_public(o->proxies, o->origin)) {
        return ORIGIN_FOREIGN;
    }
    return ORIGIN_OK;
}
