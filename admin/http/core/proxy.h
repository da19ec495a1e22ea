/* What a node knows about the reverse proxies in front of its API: the options
 * admin_public_url and admin_trusted_proxies. Both are empty by default, so no
 * proxy is trusted, not even one on loopback. Pure. */
#ifndef ADMIN_HTTP_CORE_PROXY_H
#define ADMIN_HTTP_CORE_PROXY_H

#include "base/bytes.h"
#include "base/net/cidr.h"

#define PROXY_URLS_MAX     16U
#define PROXY_NETWORKS_MAX 256U
#define PROXY_URL_SIZE     256U
#define PROXY_ADDRESS_SIZE 64U
#define PROXY_ERROR_SIZE   256U

struct public_url {
    /* As browsers send it: in lower case, and without a default port. */
    char origin[PROXY_URL_SIZE];
    char prefix[PROXY_URL_SIZE]; /* "", or a path without a trailing slash */
};

struct proxies {
    struct public_url urls[PROXY_URLS_MAX];
    size_t url_count;
    struct cidr trusted[PROXY_NETWORKS_MAX];
    size_t trusted_count;
};

/* Parses both options, whose items are separated by spaces or commas. Either
 * may be NULL. Returns false with a message in error[PROXY_ERROR_SIZE]. */
bool proxies_parse(struct proxies *out, const char *urls, const char *trusted,
                   char *error);

/* The length of the longest public prefix that `path` begins with, or 0. */
size_t proxies_prefix_len(const struct proxies *p, const char *path);

bool proxies_trust(const struct proxies *p, const char *address);

/* `address` (PROXY_ADDRESS_SIZE) holds the connection's peer, and is replaced
 * by the caller: the rightmost address of the header X-Forwarded-For that is
 * not trusted. An item that is not an address ends the search at the proxy
 * that wrote it. */
void proxies_find_caller(const struct proxies *p, struct bytes forwarded_for,
                         char *address);

/* Can a proxy that decodes paths and merges slashes have turned `sent` into
 * `received`? Both are percent-encoded. */
bool proxy_path_matches(struct bytes sent, struct bytes received);

#endif
