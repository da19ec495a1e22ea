/* Checks libpq connection strings. Pure. */
#ifndef PLUGINS_LIBPQ_CONNINFO_H
#define PLUGINS_LIBPQ_CONNINFO_H

/* Returns 0, or -1 with an error (ERROR_LINE_SIZE bytes) that does not quote
 * the string. The error names `timeout_option` as the replacement for
 * connect_timeout, which libpq ignores in a non-blocking connection. */
int postgresql_check_conninfo(const char *text, const char *timeout_option,
                              char *error);

#endif
