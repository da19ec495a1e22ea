/* The copy, for the plugin. */
#ifndef PLUGINS_DATABASE_DATABASE_PRIVATE_H
#define PLUGINS_DATABASE_DATABASE_PRIVATE_H

#include "base/dictionary.h"
#include "plugins/database/database.h"

/* By kind. */
extern struct dictionary database_copy[DATABASE_KINDS];

/* Counts instances. */
void database_use(int by, bool rules);

#endif
