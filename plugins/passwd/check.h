/* Has a password checked for authenticate(): at once, or, with a slow hash, by
 * the host's threads. */
#ifndef PLUGINS_PASSWD_CHECK_H
#define PLUGINS_PASSWD_CHECK_H

#include "plugins/api/avocet_plugin.h"
#include "plugins/passwd/record.h"

struct check_answers {
    int right, wrong; /* enum avocet_answer */
    /* Attached to AVOCET_ALLOW, or NULL. Valid until the plugin is closed. */
    const char *grant;
};

/* One of the answers, AVOCET_LATER, AVOCET_BUSY when too much waits, or
 * AVOCET_ERROR when it cannot be told. A slow one that cannot be answered later
 * (`request` 0) is wrong. */
int check_password(const struct avocet_host *host, uint64_t request,
                   const struct record *record, struct bytes password,
                   struct check_answers answers);

#endif
