/* The administrator's password. */
#ifndef ADMIN_DAEMON_PASSWORD_H
#define ADMIN_DAEMON_PASSWORD_H

#include <stdbool.h>

#define DAEMON_PASSWORD_SIZE 256

struct config;

/* From admin_password_file, else from AVOCET_ADMIN_PASSWORD, else from the file
 * admin-password in the node's directory, which the first start makes, for the
 * node's user only, with a password that nobody else has. Into `out`
 * (DAEMON_PASSWORD_SIZE); `made`: nobody chose it. 0, or ERR_IO after a
 * sentence in the log. */
int daemon_find_password(const struct config *cfg, char *out, bool *made);

/* Reads the first line of a file into `out` (DAEMON_PASSWORD_SIZE). Returns 0,
 * ERR_IO, or ERR_INVALID if that line is empty; with a message in `error` (256
 * bytes). */
int daemon_read_password(const char *path, char *out, char *error);

#endif
