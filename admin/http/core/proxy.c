#include "admin/http/core/proxy.h"

#include "admin/json/text.h"
#include "base/address.h"

#include <ctype.h>
#include <event2/http.h>
#include <stdio.h>
#include <strings.h>

#define SEPARATORS " \t,"
#define ITEM_SHOWN 80

/* ---- options */

static bool next_item(const char **list, struct bytes *item)
{
    if (*list == NULL) {
        return false;
    }
    *list += strspn(*list, SEPARATORS);
    *item = bytes_of(*list, strcspn(*list, SEPARATORS));
    *list += item->len;
    return item->len > 0;
}

static bool is_below(const char *path, const char *prefix)
{
    size_t len = strlen(prefix);
    return strncmp(path, prefix, len) == 0 &&
           (path[len] == '/' || path[len] == '\0');
}

/* Requests arrive with and without the prefix, so it must be distinct. */
static bool is_own_path(const char *prefix)
{
    static const char *const own[] = {"/api",   "/api-docs", "/lib",
                                      "/pages", "/status",   "/texts"};
    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        if (strcmp(prefix, own[i]) == 0) {
            return true;
        }
    }
    return strstr(prefix, "/api/v4") != NULL ||
           strstr(prefix, "/api/v5") != NULL;
}

/* 0 for a scheme other than HTTP and HTTPS. */
static int default_port(const char *scheme)
{
    if (scheme != NULL && strcasecmp(scheme, "https") == 0) {
        return 443;
    }
    return scheme != NULL && strcasecmp(scheme, "http") == 0 ? 80 : 0;
}

static bool read_url(struct public_url *out, const struct evhttp_uri *uri)
{
    const char *scheme = evhttp_uri_get_scheme(uri);
    const char *host = evhttp_uri_get_host(uri);
    int port = evhttp_uri_get_port(uri);
    if (default_port(scheme) == 0 || host == NULL || host[0] == '\0' ||
        strchr(host, '*') != NULL || evhttp_uri_get_userinfo(uri) != NULL ||
        evhttp_uri_get_query(uri) != NULL) {
        return false;
    }
    if (port < 0 || port == default_port(scheme)) {
        (void)snprintf(out->origin, PROXY_URL_SIZE, "%s://%s", scheme, host);
    } else {
        (void)snprintf(out->origin, PROXY_URL_SIZE, "%s://%s:%d", scheme, host,
                       port);
    }
    for (char *c = out->origin; *c != '\0'; c++) {
        *c = (char)tolower((unsigned char)*c);
    }
    const char *path = evhttp_uri_get_path(uri);
    size_t len = strlen(path);
    while (len > 0 && path[len - 1] == '/') {
        len--;
    }
    (void)snprintf(out->prefix, PROXY_URL_SIZE, "%.*s", (int)len, path);
    return true;
}

/* These two return NULL, or what is wrong with the item. */
static const char *add_url(struct proxies *p, struct bytes item)
{
    char text[PROXY_URL_SIZE] = {0};
    if (p->url_count == PROXY_URLS_MAX || item.len >= sizeof text) {
        return "the limit is 16 URLs of 255 characters each";
    }
    memcpy(text, item.p, item.len);
    struct public_url *url = &p->urls[p->url_count++];
    struct evhttp_uri *uri = evhttp_uri_parse(text);
    bool valid = uri != NULL && read_url(url, uri);
    if (uri != NULL) {
        evhttp_uri_free(uri);
    }
    if (!valid) {
        return "expected the dashboard's URL without wildcards, such as "
               "https://ops.example.com/avocet";
    }
    return is_own_path(url->prefix)
               ? "the node uses this path itself; give the dashboard's URL, "
                 "with a prefix such as /avocet or with none"
               : NULL;
}

static const char *add_network(struct proxies *p, struct bytes item)
{
    if (p->trusted_count == PROXY_NETWORKS_MAX) {
        return "the limit is 256 items; combine addresses into networks";
    }
    return cidr_parse(&p->trusted[p->trusted_count++], item)
               ? NULL
               : "expected an IP address, or a network such as 10.0.0.0/24";
}

static bool parse_list(struct proxies *p, const char *option, const char *list,
                       const char *(*add)(struct proxies *, struct bytes),
                       char *error)
{
    struct bytes item;
    while (next_item(&list, &item)) {
        const char *wrong = add(p, item);
        if (wrong != NULL) {
            (void)snprintf(error, PROXY_ERROR_SIZE, "invalid %s \"%.*s\": %s",
                           option,
                           item.len < ITEM_SHOWN ? (int)item.len : ITEM_SHOWN,
                           (const char *)item.p, wrong);
            return false;
        }
    }
    return true;
}

bool proxies_parse(struct proxies *out, const char *urls, const char *trusted,
                   char *error)
{
    *out = (struct proxies){0};
    return parse_list(out, "admin_public_url", urls, add_url, error) &&
           parse_list(out, "admin_trusted_proxies", trusted, add_network,
                      error);
}

/* ---- the caller's address */

bool proxies_trust(const struct proxies *p, const char *address)
{
    struct cidr host;
    if (p->trusted_count == 0 ||
        !cidr_parse_address(&host, bytes_str(address))) {
        return false;
    }
    for (size_t i = 0; i < p->trusted_count; i++) {
        if (cidr_contains(&p->trusted[i], &host)) {
            return true;
        }
    }
    return false;
}

static bool is_separator(uint8_t c)
{
    return c != '\0' && strchr(SEPARATORS, c) != NULL;
}

static struct bytes pop_item(struct bytes *list)
{
    while (list->len > 0 && is_separator(list->p[list->len - 1])) {
        list->len--;
    }
    size_t end = list->len;
    while (list->len > 0 && !is_separator(list->p[list->len - 1])) {
        list->len--;
    }
    return bytes_of(list->p + list->len, end - list->len);
}

/* Some load balancers write "192.0.2.1:4711" and "[2001:db8::1]:4711". */
static struct bytes without_port(struct bytes item)
{
    return address_split(item).host;
}

void proxies_find_caller(const struct proxies *p, struct bytes forwarded_for,
                         char *address)
{
    while (forwarded_for.len > 0 && proxies_trust(p, address)) {
        struct cidr host;
        struct bytes item = without_port(pop_item(&forwarded_for));
        if (!cidr_parse_address(&host, item)) {
            return;
        }
        (void)snprintf(address, PROXY_ADDRESS_SIZE, "%.*s", (int)item.len,
                       (const char *)item.p);
    }
}

/* ---- paths */

size_t proxies_prefix_len(const struct proxies *p, const char *path)
{
    size_t longest = 0;
    for (size_t i = 0; i < p->url_count; i++) {
        size_t len = strlen(p->urls[i].prefix);
        if (len > longest && is_below(path, p->urls[i].prefix)) {
            longest = len;
        }
    }
    return longest;
}

static bool normalize_path(struct buf *out, struct bytes path)
{
    size_t len = 0;
    bool valid = text_decode(out, path, false);
    for (size_t i = 0; i < out->len; i++) {
        if (len == 0 || out->data[i] != '/' || out->data[len - 1] != '/') {
            out->data[len++] = out->data[i];
        }
    }
    out->len = len;
    return valid;
}

bool proxy_path_matches(struct bytes sent, struct bytes received)
{
    struct buf a = {0};
    struct buf b = {0};
    bool same = bytes_equal(sent, received) ||
                (normalize_path(&a, sent) && normalize_path(&b, received) &&
                 bytes_equal(buf_bytes(&a), buf_bytes(&b)));
    buf_close(&a);
    buf_close(&b);
    return same;
}
