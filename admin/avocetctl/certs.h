/* avocetctl certs: an authority, and certificates that it signs: of a client,
 * and of what clients connect to; or of each node of a cluster, which the nodes
 * then also know one another by. */
#ifndef ADMIN_AVOCETCTL_CERTS_H
#define ADMIN_AVOCETCTL_CERTS_H

#include <stdbool.h>
#include <stddef.h>

#define CERTS_NAMES_MAX 64u
#define CERTS_NODES_MAX 63u /* as a cluster has at most */

struct certs {
    const char *dir;          /* made if it is not there */
    const char *const *names; /* host names and addresses of the nodes */
    size_t count;             /* 0: this machine's name */
    unsigned nodes;           /* of a cluster; 0: one certificate for all */
};

/* Makes ca, client, and node or node1, node2 …, each .crt and .key (mode 0600),
 * in PEM. Those that are there stay; nothing is ever overwritten. An exit
 * status; what was done is on standard output, what went wrong on standard
 * error. */
int certs_make(const struct certs *c);

/* Issues the certificate of node `id`, and a CA if there is none. Replaces an
 * existing one only if it lacks a name or its key, or expires within 90 days.
 * Returns an exit status. */
int certs_update_node(const struct certs *c, unsigned id);

/* An IP address, or a host name that may start with "*.". */
bool certs_name_is_valid(const char *name);

#endif
