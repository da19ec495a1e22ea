/* Small text files and other programs, for the deployment commands. Functions
 * that return an exit code have printed their error. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_SYSTEM_H
#define ADMIN_AVOCETCTL_DEPLOY_SYSTEM_H

#include "base/bytes.h"

#include <sys/types.h>

#define SYSTEM_FILE_MAX  (1U << 20) /* bytes */
#define SYSTEM_OWN_GROUP ((gid_t) - 1)

/* "-" is standard input. The caller frees *out, which is NULL if the file does
 * not exist. */
int system_read(const char *path, char **out);
/* Reads the first line, which must exist. The caller frees *out. */
int system_read_password(const char *path, char **out);
/* Replaces the file atomically and durably. */
int system_write(const char *path, const char *text, mode_t mode, gid_t group);
/* Runs a program without a shell, and appends its standard output to `output`,
 * or discards it if that is NULL. True if it exits with 0. */
bool system_run(const char *const *argv, struct buf *output);

#endif
