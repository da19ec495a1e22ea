#include "cluster/net/link_host.h"

#include "base/log.h"

#include <string.h>

/* Longer than the pause between two attempts of the other host. */
#define CONTEST_MS 2500U
/* Fewer refusals can come from one host with several addresses. */
#define REFUSALS_OF_A_RIVAL 3U
#define LOG_INTERVAL_MS     60000U

void link_host_confirm(struct link_host *h, int fd)
{
    if (endpoint_peer_host(fd, h->confirmed)) {
        h->refusals = 0;
    }
}

enum link_host_verdict link_host_check(struct link_host *h, uint64_t node,
                                       int linked_fd, int accepted_fd,
                                       uint64_t now_ms)
{
    char linked[ENDPOINT_HOST_SIZE];
    char accepted[ENDPOINT_HOST_SIZE];
    if (!endpoint_peer_host(accepted_fd, accepted)) {
        return LINK_HOST_REFUSE;
    }
    if (strcmp(accepted, h->confirmed) == 0) {
        return LINK_HOST_ACCEPT;
    }
    if (linked_fd < 0 || !endpoint_peer_host(linked_fd, linked)) {
        if (now_ms < h->contested_until_ms) {
            return LINK_HOST_REFUSE;
        }
        h->confirmed[0] = '\0'; /* its name may have moved to this host */
        return LINK_HOST_ACCEPT;
    }
    if (strcmp(accepted, linked) == 0) {
        return LINK_HOST_ACCEPT;
    }
    bool is_confirmed = strcmp(linked, h->confirmed) == 0;
    if (is_confirmed && ++h->refusals < REFUSALS_OF_A_RIVAL) {
        return LINK_HOST_REFUSE;
    }
    h->contested_until_ms = now_ms + CONTEST_MS;
    if (!is_confirmed) {
        return LINK_HOST_REDIAL;
    }
    if (now_ms >= h->next_log_ms) {
        h->next_log_ms = now_ms + LOG_INTERVAL_MS;
        log_warning("cluster",
                    "host %s is refused, because node %llu is linked at %s; if "
                    "that host was replaced, disable avocet on it",
                    accepted, (unsigned long long)node, linked);
    }
    return LINK_HOST_REFUSE;
}
