/* The settings of a PostgreSQL sink. Pure. */
#ifndef PLUGINS_SINKS_POSTGRESQL_SETTINGS_H
#define PLUGINS_SINKS_POSTGRESQL_SETTINGS_H

#include "plugins/sinks/common/fields.h"

#define POSTGRESQL_DEFAULT_TABLE "avocet_messages"

/* Borrows from the JSON object that it was read from. */
struct postgresql_settings {
    const char *connection;
    const char *password; /* may be NULL */
    const char *table;    /* may be NULL; NAME or SCHEMA.NAME, without quotes */
    const char *statement;                  /* may be NULL */
    const char *parameters[SINK_ITEMS_MAX]; /* templates, for `statement` */
    size_t parameter_count;
    unsigned timeout_ms;
};

/* Returns 0, or -1 with an error that names the field. */
int postgresql_settings_read(struct postgresql_settings *out,
                             const json_t *settings, char *error);

/* A connection string with a password is rewritten as keywords and values. */
json_t *postgresql_settings_redact(const json_t *settings);

#endif
