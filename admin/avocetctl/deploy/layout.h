/* The files that a bundle becomes in /etc/avocet. Functions that return an exit
 * code have printed their error. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_LAYOUT_H
#define ADMIN_AVOCETCTL_DEPLOY_LAYOUT_H

#include "admin/avocetctl/deploy/bundle.h"

#include <sys/types.h>

#define LAYOUT_DIR            "/etc/avocet"
#define LAYOUT_ADMIN_PASSWORD LAYOUT_DIR "/admin-password"
#define LAYOUT_MQTT_PASSWORD  LAYOUT_DIR "/mqtt-password"
#define LAYOUT_CERTIFICATE    LAYOUT_DIR "/tls/node.crt"
/* A copy of the CA's certificate that every user can read. */
#define LAYOUT_PUBLIC_CA LAYOUT_DIR "/api-ca.crt"
#define LAYOUT_URL       "https://127.0.0.1:" BUNDLE_API_PORT

/* In the order of writing. The last one makes the host a member. */
enum layout_file {
    LAYOUT_FILE_CA,
    LAYOUT_FILE_PUBLIC_CA,
    LAYOUT_FILE_CERTIFICATE,
    LAYOUT_FILE_KEY,
    LAYOUT_FILE_ADMIN_PASSWORD,
    LAYOUT_FILE_MQTT_PASSWORD,
    LAYOUT_FILE_MAIN,
    LAYOUT_FILE_API,
    LAYOUT_FILE_CLIENTS,
    LAYOUT_FILE_CLUSTER,
    LAYOUT_FILES
};

struct layout {
    char *before[LAYOUT_FILES]; /* NULL: the file does not exist */
    char *after[LAYOUT_FILES];  /* NULL: it stays as it is */
    gid_t group;                /* of the service */
    bool trusts_ca;             /* the host already trusts the bundle's CA */
    bool installed;       /* it is already configured as the bundle's node */
    bool needs_restart;   /* a reload would not apply the new files */
    const char *conflict; /* a file of another cluster or node, or NULL */
};

/* Reads the present files and prepares the new ones. Close it in any case. */
int layout_init(struct layout *layout, const struct bundle *bundle);
bool layout_changes(const struct layout *layout, size_t file);
/* For a new node, while it is stopped. Turns off the package's loopback
 * listener if another broker has its port, and fails if a port in a new file is
 * taken. */
int layout_check_ports(struct layout *layout);
/* Drops the prepared changes, and sets the trusted CAs (PEM) instead. */
void layout_change_only_ca(struct layout *layout, const char *authorities);
/* Writes the files, and restores the previous ones unless the configuration is
 * then valid. A replaced file remains as NAME.previous. */
int layout_apply(const struct layout *layout);
void layout_close(struct layout *layout);

#endif
