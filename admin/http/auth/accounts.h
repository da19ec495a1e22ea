/* Who may ask, and what: users and API keys. The cluster keeps them as records:
 *
 *   user/<name>      {"role", "description", "created_at"}
 *   password/<name>  {"hash": $argon2id$…, "changed_at"}
 *   api_key/<name>   {"hash": SHA-256 of 256 random bits, "role", …}, keys.c
 *
 * The user "admin" is always there. Its password is the one that the node was
 * started with, where that was configured; otherwise one that the node made,
 * which holds until the cluster has another, and is good for setting that.
 *
 * Passwords are checked on a thread of their own, one at a time; ACCOUNT_CHECKS
 * may wait. A user that does not exist takes as long as one that does. */
#ifndef ADMIN_HTTP_ACCOUNTS_H
#define ADMIN_HTTP_ACCOUNTS_H

#include "admin/http/auth/auth.h"
#include "admin/http/core/job.h"

#define ACCOUNT_ADMIN    "admin"
#define ACCOUNT_CHECKS   64u
#define PASSWORD_LEN_MIN 8u
#define PASSWORD_LEN_MAX 256u

struct account {
    struct bytes name;
    enum role role; /* ROLE_NONE: there is none of this name */
    bool by_key;
    bool scoped;         /* limited to a tenant */
    bool must_change;    /* its password, before anything else */
    uint64_t changed_ms; /* its stored password, UNIX ms */
    uint64_t configured; /* auth_fingerprint() of the node's own one, or 0 */
};

typedef void account_fn(struct request *q, const struct account *a);

struct account_question {
    struct bytes name, secret;
    bool keys;     /* it may be an API key */
    bool changing; /* its password: a wrong one is answered likewise */
    /* Begins anew, once this node has caught up with the others. */
    void (*again)(struct request *q);
    account_fn *then;
};
/* Calls `then` when the secret is right; otherwise it is answered. */
void account_check(struct request *q, const struct account_question *what);
/* The user as it is now. */
void account_find(struct request *q, struct bytes name, account_fn *then);

/* Hashes the password, and makes it the user's; `done` gets a struct submit. */
void account_set_password(struct request *q, struct bytes name,
                          struct bytes password, job_done_fn *done);
/* NULL, or what is wrong with a new password. */
const char *password_wrong(struct bytes password);

#endif
