/* avocetd --test-config: the checks that parsing alone cannot make. It changes
 * nothing on disk and may run beside a running node. Owner: main. */
#ifndef ADMIN_AVOCETD_PREFLIGHT_H
#define ADMIN_AVOCETD_PREFLIGHT_H

#include <stdbool.h>

struct config;

/* Loads certificates and plugins, and checks that the current user can write
 * the node's files. Prints errors and warnings to stderr. True if there is no
 * error.
 * `cfg` was read from `path`, which may be NULL. A process of root becomes the
 * service's user. */
bool preflight_check(const struct config *cfg, const char *path);

#endif
