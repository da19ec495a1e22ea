/* The parts of a Mosquitto installation that do not carry over by themselves:
 * its plugins and its database. */
#include "broker/config/parser.h"

#include "base/mem.h"

#include <string.h>
#include <unistd.h>

static const struct {
    const char *pattern; /* part of the file name */
    const char *replacement;
} mosquitto_plugins[] = {
    {"dynamic_security", "set 'user_database true' and load its users and "
                         "roles with 'avocetctl import dynamic-security FILE'"},
    {"mosquitto_password_file", "use password_file PATH instead"},
    {"mosquitto_acl_file", "use acl_file PATH instead"},
    {"mosquitto_persist_sqlite",
     "remove it, because all state is stored in persistence_location"},
    {"go-auth",
     "use 'plugin http', 'plugin jwt', password_file or user_database instead"},
    {"auth-plug.so",
     "use 'plugin http', 'plugin jwt', password_file or user_database instead"},
    {"mosquitto_topic_modification", "use 'plugin rewrite' instead"},
    {"mosquitto_topic_jail", "use mount_point or 'plugin rewrite' instead"},
};

bool config_reject_mosquitto_plugin(struct config_parser *p, const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash == NULL ? path : slash + 1;
    for (size_t i = 0; i < sizeof mosquitto_plugins / sizeof *mosquitto_plugins;
         i++) {
        if (strstr(name, mosquitto_plugins[i].pattern) != NULL) {
            config_complain(
                p, "%s: %s is a Mosquitto plugin, which Avocet cannot load; %s",
                p->option, config_show(p, name),
                mosquitto_plugins[i].replacement);
            return true;
        }
    }
    return false;
}

void config_take_persistence_file(struct config_parser *p, char **words,
                                  size_t n)
{
    if (!p->expanded) { /* the name will appear in a message */
        config_set_text(&p->persistence_file, words[0]);
    }
    config_warn(
        p, "has no effect: the store is the directory persistence_location");
}

void config_warn_of_old_database(struct config_parser *p)
{
    const struct config *c = p->config;
    const struct config_said *location =
        config_said_of(c, "persistence_location");
    bool located = location->at.file != NULL;
    struct config_origin at =
        located ? location->at : config_said_of(c, "persistence")->at;
    if (c->reload || at.file == NULL) {
        return;
    }
    /* Without persistence_location, Mosquitto uses its working directory. */
    const char *dir = located ? c->data_dir : ".";
    const char *name =
        p->persistence_file != NULL ? p->persistence_file : "mosquitto.db";
    size_t len = strlen(dir);
    char *path = mem_printf("%s%s%s", dir,
                            len > 0 && dir[len - 1] == '/' ? "" : "/", name);
    if (access(path, F_OK) == 0) {
        const char *shown = location->secret ? name : path;
        config_warn_at(
            p, at,
            "the retained messages, sessions and queues in Mosquitto's "
            "database %s are not loaded; import them with 'avocetctl import "
            "mosquitto-db %s', then move the file away",
            shown, shown);
    }
    mem_free(path);
}
