/* Finds out what runs on the hosts of a bundle. Each connection waits for at
 * most SURVEY_TIMEOUT_S. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_SURVEY_H
#define ADMIN_AVOCETCTL_DEPLOY_SURVEY_H

#include "admin/avocetctl/deploy/bundle.h"
#include "admin/avocetctl/http.h"

#define SURVEY_TIMEOUT_S 3

/* Is one of the addresses of `host` an address of this machine? */
bool survey_is_local(const char *host);
bool survey_has_ipv6(const char *host);
/* Does a program listen on this port of a local IP address? */
bool survey_port_is_busy(const char *address, const char *port);
/* A connected socket whose reads and writes time out, or -1. */
int survey_connect(const char *host, const char *port);

/* The other hosts, by what happens on their cluster port. */
struct survey {
    unsigned not_started; /* they refuse the connection */
    unsigned unreachable;
};
/* Appends a line to `report` for each such host. */
struct survey survey_peers(const struct bundle *bundle, struct buf *report);

/* GET /cluster of `host`, with the scheme, port, CA and credentials of `api`;
 * or of `api` itself if `host` is NULL. The caller releases the result. NULL
 * with a message in `error` (API_ERROR_SIZE, or NULL) if it fails. */
json_t *survey_host(const char *host, const struct api *api, char *error);
/* GET /cluster of another host that is a member of a cluster, preferably one
 * with a quorum. NULL if no such host answers. Uses the CA and the credentials
 * of `api`. The caller releases the result. */
json_t *survey_cluster(const struct bundle *bundle, const struct api *api);
/* The member with this id in the result of GET /cluster, or NULL. */
const json_t *survey_member(const json_t *cluster, unsigned id);

#endif
