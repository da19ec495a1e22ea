/* avocetctl passwd: adds, changes and removes the users of a password file.
 * Every other line stays as it is, byte for byte, except that UTF-16 and
 * lone carriage returns are converted. */
#ifndef ADMIN_AVOCETCTL_PASSWD_H
#define ADMIN_AVOCETCTL_PASSWD_H

#include <stdbool.h>

struct passwd_edit {
    bool create; /* a new file; one that exists is replaced */
    bool remove; /* the user's line */
    bool scram;  /* the line has SCRAM-SHA-256 keys instead of Argon2id */
    const char *file, *user;
};

/* Asks for the password on the terminal, twice and without echo, or reads one
 * line of standard input. The file is replaced as a whole or not at all. An
 * exit status; what went wrong is on standard error. */
int passwd_edit(const struct passwd_edit *e);

#define PASSWD_SIZE 1024

/* Only the asking: into out[PASSWD_SIZE]. An exit status. */
int passwd_read(char *out);

#endif
