/* Checks libpq connection strings. Pure. */
#ifndef PLUGINS_LIBPQ_CONNINFO_H
#define PLUGINS_LIBPQ_CONNINFO_H

/* Returns 0, or -1 with an error (ERROR_LINE_SIZE bytes) that does not quote
 * the string. */
int postgresql_check_conninfo(const char *text, char *error);
/* The string's connect_timeout, which libpq ignores in a non-blocking
 * connection, or `max_ms` if that is shorter. */
unsigned postgresql_connect_timeout_ms(const char *text, unsigned max_ms);

#endif
