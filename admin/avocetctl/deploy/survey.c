#include "admin/avocetctl/deploy/survey.h"

#include "base/mem.h"

#include <errno.h>
#include <netdb.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#define UNRESOLVED (-1)

static struct addrinfo *resolve(const char *host, const char *port, int family)
{
    const struct addrinfo hints = {.ai_family = family,
                                   .ai_socktype = SOCK_STREAM};
    struct addrinfo *list = NULL;
    return getaddrinfo(host, port, &hints, &list) == 0 ? list : NULL;
}

/* Binds if `port` is NULL, else connects. Returns 0 if any address of the host
 * works, or else UNRESOLVED or an errno value, preferably ECONNREFUSED. Keeps
 * the socket in *out, unless that is NULL. */
static int open_socket(const char *host, const char *port, int *out)
{
    const struct timeval timeout = {.tv_sec = SURVEY_TIMEOUT_S};
    struct addrinfo *list = resolve(host, port, AF_UNSPEC);
    int reason = UNRESOLVED;
    for (struct addrinfo *a = list; a != NULL && reason != 0; a = a->ai_next) {
        int fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (fd < 0) {
            continue;
        }
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
        int rc = port == NULL ? bind(fd, a->ai_addr, a->ai_addrlen)
                              : connect(fd, a->ai_addr, a->ai_addrlen);
        if (rc == 0 || reason != ECONNREFUSED) {
            reason = rc == 0 ? 0 : errno;
        }
        if (rc == 0 && out != NULL) {
            *out = fd;
        } else {
            (void)close(fd);
        }
    }
    if (list != NULL) {
        freeaddrinfo(list);
    }
    return reason == EINPROGRESS ? ETIMEDOUT : reason;
}

static int try_host(const char *host, const char *port)
{
    return open_socket(host, port, NULL);
}

int survey_connect(const char *host, const char *port)
{
    int fd = -1;
    (void)open_socket(host, port, &fd);
    return fd;
}

bool survey_port_is_busy(const char *address, const char *port)
{
    struct addrinfo *a = resolve(address, port, AF_UNSPEC);
    if (a == NULL) {
        return false;
    }
    const int on = 1;
    bool busy = false;
    int fd = socket(a->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        busy = bind(fd, a->ai_addr, a->ai_addrlen) != 0 && errno == EADDRINUSE;
        (void)close(fd);
    }
    freeaddrinfo(a);
    return busy;
}

bool survey_is_local(const char *host)
{
    return try_host(host, NULL) == 0;
}

bool survey_has_ipv6(const char *host)
{
    struct addrinfo *list = resolve(host, NULL, AF_INET6);
    if (list == NULL) {
        return false;
    }
    freeaddrinfo(list);
    return survey_is_local("::");
}

struct survey survey_peers(const struct bundle *bundle, struct buf *report)
{
    struct survey found = {0};
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        const char *host = bundle->hosts.by_id[id];
        int reason = host == NULL || id == bundle->id
                         ? 0
                         : try_host(host, BUNDLE_PEER_PORT);
        if (reason == ECONNREFUSED) {
            found.not_started++;
            buf_printf(report,
                       "node %u is missing: %s refuses port " BUNDLE_PEER_PORT
                       "; run 'avocetctl cluster install %s.bundle' there\n",
                       id, host, host);
        } else if (reason == UNRESOLVED) {
            found.unreachable++;
            buf_printf(report,
                       "node %u is missing: the name %s does not resolve; add "
                       "it to DNS or /etc/hosts\n",
                       id, host);
        } else if (reason != 0) {
            found.unreachable++;
            buf_printf(report,
                       "node %u is missing: port " BUNDLE_PEER_PORT " of %s is "
                       "unreachable (%s); check that host and the firewalls\n",
                       id, host, strerror(reason));
        }
    }
    return found;
}

static json_t *get_cluster(const struct api *api, char *error)
{
    struct api_reply reply = {0};
    if (api_call(api, "GET", "/cluster", NULL, &reply, error) == 0) {
        (void)snprintf(error, API_ERROR_SIZE, "its API answers HTTP %d%s",
                       reply.status,
                       reply.status == 401 ? " to this host's password" : "");
    }
    json_t *cluster = reply.status == 200 ? json_incref(reply.body) : NULL;
    api_reply_close(&reply);
    return cluster;
}

json_t *survey_host(const char *host, const struct api *api, char *error)
{
    char ignored[API_ERROR_SIZE];
    struct node_address own = {0};
    error = error != NULL ? error : ignored;
    if (host == NULL || !api_address(api->url, &own)) {
        return get_cluster(api, error);
    }
    int reason = try_host(host, own.port);
    if (reason != 0) {
        (void)snprintf(error, API_ERROR_SIZE, "port %s: %s", own.port,
                       reason == UNRESOLVED ? "the name does not resolve"
                                            : strerror(reason));
        return NULL;
    }
    char *address = host_address(host, own.port);
    char *url = mem_printf("%s://%s", own.tls ? "https" : "http", address);
    struct api peer = *api;
    peer.url = url;
    json_t *cluster = get_cluster(&peer, error);
    mem_free(url);
    mem_free(address);
    return cluster;
}

json_t *survey_cluster(const struct bundle *bundle, const struct api *api)
{
    json_t *best = NULL;
    for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
        const char *host = bundle->hosts.by_id[id];
        if (host == NULL || id == bundle->id ||
            json_is_true(json_object_get(best, "lease"))) {
            continue;
        }
        json_t *cluster = survey_host(host, api, NULL);
        if (survey_member(cluster, id) != NULL) {
            json_decref(best);
            best = json_incref(cluster);
        }
        json_decref(cluster);
    }
    return best;
}

const json_t *survey_member(const json_t *cluster, unsigned id)
{
    const json_t *members = json_object_get(cluster, "members");
    for (size_t i = 0; i < json_array_size(members); i++) {
        const json_t *member = json_array_get(members, i);
        if (json_integer_value(json_object_get(member, "id")) == id) {
            return member;
        }
    }
    return NULL;
}
