#include "base/address.h"

#include <arpa/inet.h>
#include <string.h>
#include <strings.h>

static const uint8_t *find(struct bytes text, char c)
{
    return text.len > 0 ? memchr(text.p, c, text.len) : NULL;
}

static struct address_parts split_at_last_colon(struct bytes text)
{
    const uint8_t *colon = text.len > 0 ? memrchr(text.p, ':', text.len) : NULL;
    if (colon == NULL) {
        return (struct address_parts){.host = text};
    }
    size_t len = (size_t)(colon - text.p);
    return (struct address_parts){.host = bytes_of(text.p, len),
                                  .port =
                                      bytes_of(colon + 1, text.len - len - 1),
                                  .has_port = true};
}

static bool remove_brackets(struct bytes *host)
{
    if (host->len <= 2 || host->p[0] != '[' || host->p[host->len - 1] != ']') {
        return false;
    }
    *host = bytes_of(host->p + 1, host->len - 2);
    return true;
}

struct address_parts address_split(struct bytes text)
{
    struct address_parts whole = {.host = text};
    struct address_parts parts = split_at_last_colon(text);
    if (remove_brackets(&whole.host)) {
        return whole;
    }
    return remove_brackets(&parts.host) || find(parts.host, ':') == NULL
               ? parts
               : whole;
}

/* It may end in a zone, as in "fe80::1%eth0". */
static bool is_ipv6(const char *host)
{
    char text[ADDRESS_HOST_SIZE] = "";
    struct in6_addr unused;
    memcpy(text, host, strcspn(host, "%"));
    return inet_pton(AF_INET6, text, &unused) == 1;
}

static bool parse_port(struct bytes text, uint16_t *out)
{
    unsigned port = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = text.p[i] - (unsigned)'0';
        port = port * 10 + digit;
        if (digit > 9 || port > UINT16_MAX) {
            return false;
        }
    }
    *out = (uint16_t)port;
    return text.len > 0;
}

bool address_parse(struct bytes text, struct host_port *out)
{
    struct address_parts parts = split_at_last_colon(text);
    (void)remove_brackets(&parts.host);
    if (parts.host.len >= sizeof out->host || find(text, '\0') != NULL ||
        !parse_port(parts.port, &out->port)) {
        return false;
    }
    *bytes_put((uint8_t *)out->host, parts.host) = '\0';
    return strchr(out->host, ':') == NULL || is_ipv6(out->host);
}

/* Gives an IPv6 host its canonical notation. */
static bool parse_canonical(struct bytes text, struct host_port *out)
{
    struct in6_addr ip;
    return address_parse(text, out) &&
           (inet_pton(AF_INET6, out->host, &ip) != 1 ||
            inet_ntop(AF_INET6, &ip, out->host, sizeof out->host) != NULL);
}

enum address_class address_classify(struct bytes text)
{
    struct host_port at;
    if (!parse_canonical(text, &at) || at.host[0] == '\0' || at.port == 0) {
        return ADDRESS_MALFORMED;
    }
    for (const char *c = at.host; *c != '\0'; c++) {
        if ((unsigned char)*c <= ' ' || strchr("[]@/,", *c) != NULL) {
            return ADDRESS_MALFORMED;
        }
    }
    return strcmp(at.host, "0.0.0.0") == 0 || strcmp(at.host, "::") == 0
               ? ADDRESS_WILDCARD
               : ADDRESS_SPECIFIC;
}

bool address_equal(const char *a, const char *b)
{
    struct host_port first;
    struct host_port second;
    if (!parse_canonical(bytes_str(a), &first) ||
        !parse_canonical(bytes_str(b), &second)) {
        return strcmp(a, b) == 0;
    }
    return first.port == second.port &&
           strcasecmp(first.host, second.host) == 0;
}
