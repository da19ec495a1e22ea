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
    {"go-auth",
     "use 'plugin http', 'plugin jwt', password_file or user_database instead"},
    {"auth-plug.so",
     "use 'plugin http', 'plugin jwt', password_file or user_database instead"},
    {"mosquitto_topic_modification", "use 'plugin rewrite' instead"},
    {"mosquitto_topic_jail", "use mount_point or 'plugin rewrite' instead"},
};

static const struct {
    const char *pattern; /* part of the file name */
    const char *builtin; /* the bundled plugin that reads the same file */
    const char *option;  /* that names the file */
} file_plugins[] = {
    {"mosquitto_password_file", "password-file", "password_file"},
    {"mosquitto_acl_file", "acl-file", "acl_file"},
};

static bool reject_plugin(struct config_parser *p, const char *name)
{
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

bool config_replace_mosquitto_plugin(struct config_parser *p,
                                     struct config_plugin *plugin)
{
    const char *slash = strrchr(plugin->spec.plugin, '/');
    const char *name = slash == NULL ? plugin->spec.plugin : slash + 1;
    for (size_t i = 0; i < sizeof file_plugins / sizeof *file_plugins; i++) {
        if (strstr(name, file_plugins[i].pattern) != NULL) {
            config_set_text(&plugin->spec.plugin, file_plugins[i].builtin);
            plugin->file_option = file_plugins[i].option;
            return true;
        }
    }
    if (strstr(name, "mosquitto_persist_sqlite") != NULL) {
        plugin->is_ignored = true;
        config_warn_at(p, p->at,
                       "the retained messages, sessions and queues in "
                       "Mosquitto's SQLite database are not loaded; Avocet "
                       "stores its own in persistence_location, so remove this "
                       "plugin and its options");
        return true;
    }
    return reject_plugin(p, name);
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
