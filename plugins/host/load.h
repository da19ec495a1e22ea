/* Finds a plugin's description: a shared object by its path, or one that ships
 * with Avocet by its name (part of the program, or NAME.so in ../lib/avocet
 * from the program's folder). Owner: any thread. */
#ifndef PLUGINS_LOAD_H
#define PLUGINS_LOAD_H

#include "plugins/api/avocet_plugin.h"
#include "plugins/api/bridge_node.h"

struct load {
    struct avocet_plugin plugin;  /* a copy; what it does not have is zero */
    void *library;                /* NULL: ships with Avocet */
    bridge_poll_fn *poll_bridges; /* NULL except in the bridge plugin */
};

/* 0, or an ERR_* with a sentence in error (256 bytes). */
int load_open(struct load *out, const char *plugin, char *error);
void load_close(struct load *l);

/* Copies and checks a description; same convention. */
int load_take(struct avocet_plugin *out, const struct avocet_plugin *theirs,
              const char *plugin, char *error);

#endif
