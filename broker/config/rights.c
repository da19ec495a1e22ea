/* Who may come in and what they may do: files, plugins, anonymous clients, for
 * all listeners or for each. */
#include "broker/config/parser.h"

#include "base/mem.h"
#include "broker/config/plugin_lists.h"

#include <string.h>

void config_rights_init(struct config_rights *r)
{
    *r = (struct config_rights){.anonymous = -1, .empty_client_id = -1};
}

/* Of all listeners or, with per_listener_settings, of the one above. */
static struct config_rights *rights(struct config_parser *p)
{
    struct config_rights *r = &p->rights;
    if (p->config->per_listener_settings &&
        p->listener != &p->standard.options) {
        config_check_section(p, true);
        r = config_listener_rights(p, p->listener);
    }
    if (r->option == NULL) {
        r->option = config_option_find(p->option)->name;
        r->at = p->at;
    }
    return r;
}

void config_take_per_listener(struct config_parser *p, char **words, size_t n)
{
    bool on;
    if (!config_parse_bool(p, words[0], &on) || !on ||
        p->config->per_listener_settings) {
        return; /* once it is set it stays, as in Mosquitto */
    }
    if (p->rights.option != NULL) {
        config_complain(p,
                        "per_listener_settings must precede all authentication "
                        "and authorization options, but %s is at %s:%u",
                        p->rights.option, p->rights.at.file, p->rights.at.line);
        return;
    }
    p->config->per_listener_settings = true;
}

/* ---- clients */
static void take_flag(struct config_parser *p, const char *word, int *out)
{
    bool on;
    if (config_parse_bool(p, word, &on)) {
        *out = on;
    }
}

void config_take_anonymous(struct config_parser *p, char **words, size_t n)
{
    take_flag(p, words[0], &rights(p)->anonymous);
}

void config_take_listener_anonymous(struct config_parser *p, char **words,
                                    size_t n)
{
    take_flag(p, words[0], &config_listener_rights(p, p->listener)->anonymous);
}

void config_take_empty_client_id(struct config_parser *p, char **words,
                                 size_t n)
{
    take_flag(p, words[0], &rights(p)->empty_client_id);
}

static void take_prefix(struct config_parser *p, const char *word,
                        struct config_rights *r)
{
    if (strlen(word) >= sizeof(r->prefix)) {
        config_complain(p, "%s must be at most %zu bytes long", p->option,
                        sizeof(r->prefix) - 1);
        return;
    }
    memcpy(r->prefix, word, strlen(word) + 1);
}

void config_take_prefix(struct config_parser *p, char **words, size_t n)
{
    take_prefix(p, words[0], rights(p));
}

void config_take_listener_prefix(struct config_parser *p, char **words,
                                 size_t n)
{
    take_prefix(p, words[0], config_listener_rights(p, p->listener));
}

void config_take_required_prefix(struct config_parser *p, char **words,
                                 size_t n)
{
    if (strlen(words[0]) >= sizeof(p->required_prefix)) {
        config_complain(p, "%s must be at most %zu bytes long", p->option,
                        sizeof(p->required_prefix) - 1);
        return;
    }
    memcpy(p->required_prefix, words[0], strlen(words[0]) + 1);
}

/* ---- plugins */
struct config_plugin *config_plugin_new(struct config_parser *p,
                                        const char *plugin)
{
    struct config_plugin *new = mem_zalloc(1, sizeof(*new));
    new->spec.plugin = mem_strdup(plugin);
    new->spec.line = p->at.line;
    p->plugins = mem_grow(p->plugins, &p->plugin_cap, p->plugin_count + 1,
                          sizeof(struct config_plugin *));
    p->plugins[p->plugin_count++] = new;
    return new;
}

static void rights_add(struct config_parser *p, struct config_rights *r,
                       struct config_plugin *plugin)
{
    if (r->plugin_count == CONFIG_PLUGINS_MAX) {
        config_complain(p, "too many plugins; the limit is %d per listener",
                        CONFIG_PLUGINS_MAX);
        return;
    }
    r->plugins[r->plugin_count++] = plugin;
}

static void rights_remove(struct config_rights *r,
                          const struct config_plugin *plugin)
{
    size_t kept = 0;
    for (size_t i = 0; i < r->plugin_count; i++) {
        if (r->plugins[i] != plugin) {
            r->plugins[kept++] = r->plugins[i];
        }
    }
    r->plugin_count = kept;
}

static struct config_plugin *find_implied(const struct config_rights *r,
                                          const char *plugin)
{
    for (size_t i = 0; i < r->plugin_count; i++) {
        if (r->plugins[i]->implied &&
            strcmp(r->plugins[i]->spec.plugin, plugin) == 0) {
            return r->plugins[i];
        }
    }
    return NULL;
}

static void note_file(struct config_parser *p, const void *slot,
                      const char *path)
{
    struct config_option o = {.name = config_option_find(p->option)->name,
                              .kind = CONFIG_FILE};
    config_note_file(p, slot, path, &o);
}

/* password_file PATH is the plugin password-file with the option file. */
void config_take_rights_file(struct config_parser *p, char **words, size_t n)
{
    static const struct {
        const char *option, *plugin;
    } files[] = {{"password_file", "password-file"},
                 {"acl_file", "acl-file"},
                 {"psk_file", "psk-file"}};
    size_t i = 0;
    while (strcmp(files[i].option, p->option) != 0) {
        i++;
    }
    struct config_rights *r = rights(p);
    struct config_plugin *plugin = find_implied(r, files[i].plugin);
    if (plugin == NULL) {
        plugin = config_plugin_new(p, files[i].plugin);
        plugin->implied = true;
        config_plugin_add_option(&plugin->spec, "file", words[0]);
        rights_add(p, r, plugin);
    }
    plugin->spec.line = p->at.line;
    config_set_text(&plugin->spec.options[0].value, words[0]);
    note_file(p, plugin, words[0]);
}

/* The plugin user-database, where the line stands. */
void config_take_user_database(struct config_parser *p, char **words, size_t n)
{
    static const char plugin[] = "user-database";
    struct config_rights *r = rights(p);
    const struct config_plugin *before = find_implied(r, plugin);
    bool on;
    if (!config_parse_bool(p, words[0], &on)) {
        return;
    }
    if (on && before == NULL) {
        struct config_plugin *new = config_plugin_new(p, plugin);
        new->implied = true;
        rights_add(p, r, new);
    } else if (!on && before != NULL) {
        rights_remove(r, before);
    }
}

static struct config_plugin *take_plugin(struct config_parser *p,
                                         const char *path)
{
    p->plugin = config_plugin_new(p, path);
    if (!config_replace_mosquitto_plugin(p, p->plugin) &&
        strchr(path, '/') != NULL) {
        note_file(p, p->plugin, path);
    }
    return p->plugin;
}

void config_take_plugin(struct config_parser *p, char **words, size_t n)
{
    struct config_plugin *plugin = take_plugin(p, words[0]);
    if (!plugin->is_ignored) {
        rights_add(p, rights(p), plugin);
    }
}

void config_take_global_plugin(struct config_parser *p, char **words, size_t n)
{
    struct config_plugin *plugin = take_plugin(p, words[0]);
    if (!plugin->is_ignored) {
        rights_add(p, p->config->per_listener_settings ? &p->global : rights(p),
                   plugin);
    }
}

static struct config_plugin *find_loaded(const struct config_parser *p,
                                         const char *name)
{
    for (size_t i = 0; i < p->plugin_count; i++) {
        if (p->plugins[i]->name != NULL &&
            strcmp(p->plugins[i]->name, name) == 0) {
            return p->plugins[i];
        }
    }
    return NULL;
}

void config_take_plugin_load(struct config_parser *p, char **words, size_t n)
{
    if (n < 2) {
        config_complain(p, "plugin_load requires NAME PATH");
        return;
    }
    if (find_loaded(p, words[0]) != NULL) {
        config_complain(p, "plugin_load: the name '%s' is already in use",
                        config_show(p, words[0]));
        return;
    }
    take_plugin(p, words[1])->name = mem_strdup(words[0]);
}

void config_take_plugin_use(struct config_parser *p, char **words, size_t n)
{
    struct config_plugin *plugin = find_loaded(p, words[0]);
    if (plugin == NULL) {
        config_complain(
            p, "plugin_use: no preceding plugin_load line defines '%s'",
            config_show(p, words[0]));
        return;
    }
    p->plugin = plugin;
    if (!plugin->is_ignored) {
        rights_add(p, config_listener_rights(p, p->listener), plugin);
    }
}

void config_take_plugin_option(struct config_parser *p, char **words, size_t n)
{
    const char *key = strstr(p->option, "_opt_") + strlen("_opt_");
    if (p->plugin == NULL) {
        config_complain(p, "%s must follow a plugin line", p->option);
    } else if (key[0] == '\0') {
        config_complain(
            p, "%s must be followed by an option name, as in plugin_opt_file",
            p->option);
    } else {
        const char *file_option = p->plugin->file_option;
        if (file_option != NULL && strcmp(key, file_option) == 0) {
            key = "file";
            config_note_file(p, p->plugin, words[0],
                             &(struct config_option){.name = file_option,
                                                     .kind = CONFIG_FILE});
        }
        config_plugin_add_option(&p->plugin->spec, key, words[0]);
        config_check_plugin_option(p, &p->plugin->spec);
    }
}

/* ---- all listeners */

/* What stood before the first listener line belongs to Mosquitto's default
 * listener. It must never be lost: that would open what it closes. */
static void settle_standard(struct config_parser *p)
{
    struct config_rights *from = &p->rights;
    if (!p->config->per_listener_settings || from->option == NULL) {
        return;
    }
    if (p->standard.place == NULL) {
        config_warn_at(p, from->at,
                       "%s has no effect before the first listener line, "
                       "because per_listener_settings is true",
                       from->option);
        return;
    }
    struct config_rights *to = config_listener_rights(p, p->standard.place);
    for (size_t i = 0; i < from->plugin_count; i++) {
        const char *plugin = from->plugins[i]->spec.plugin;
        if (!from->plugins[i]->implied || find_implied(to, plugin) == NULL) {
            rights_add(p, to, from->plugins[i]);
        }
    }
    to->anonymous = to->anonymous < 0 ? from->anonymous : to->anonymous;
    if (to->empty_client_id < 0) {
        to->empty_client_id = from->empty_client_id;
    }
    if (to->prefix[0] == '\0') {
        memcpy(to->prefix, from->prefix, sizeof(to->prefix));
    }
}

static void realm_fill(struct plugin_realm *realm,
                       const struct config_rights *r)
{
    for (size_t i = 0; i < r->plugin_count; i++) {
        config_realm_add(realm, &r->plugins[i]->spec);
    }
}

static void settle_realms(struct config_parser *p)
{
    struct config *c = p->config;
    bool apart = c->per_listener_settings;
    for (size_t i = 0; i < c->listener_count; i++) {
        apart = apart || p->own[i].plugin_count > 0;
    }
    const struct config_rights *all =
        c->per_listener_settings ? &p->global : &p->rights;
    c->realms_apart = apart;
    c->realm_count = apart ? c->listener_count : 1;
    for (size_t i = 0; i < c->realm_count; i++) {
        realm_fill(&c->realms[i], all);
        if (apart) {
            realm_fill(&c->realms[i], &p->own[i]);
        }
    }
    for (size_t i = 0; i < c->listener_count; i++) {
        c->listeners[i].policy.realm = apart ? (unsigned)i : 0;
    }
    config_bridge_settle_realm(p);
}

/* True when a client can have a name without a password. */
static bool proves_names(const struct listener_options *l)
{
    return l->tls.identity != TLS_IDENTITY_NONE || l->proxy_identity;
}

static void settle_anonymous(struct config_parser *p, size_t i, int said)
{
    const struct config *c = p->config;
    struct listener_options *l = &p->config->listeners[i];
    bool judged = c->realms[l->policy.realm].plugin_count > 0;
    /* A restriction that precedes the first listener line does not apply to
     * this listener, but it shows that anonymous clients are not wanted. */
    bool restricted = c->per_listener_settings &&
                      (p->rights.anonymous == 0 || p->rights.plugin_count > 0);
    bool local = config_listener_is_local(l) && !restricted;
    l->policy.anonymous = said < 0 ? local && !judged : said != 0;
    if (said >= 0 || judged || p->local || p->failures > 0) {
        return; /* a line that was refused may be the one that says it */
    }
    if (local) {
        config_warn_at(
            p, c->listener_lines[i],
            "this listener accepts anonymous clients because only this host "
            "can reach it; set allow_anonymous to true or false");
    } else if (!proves_names(l)) {
        config_warn_at(
            p, c->listener_lines[i],
            "no client can connect to this listener; set password_file, "
            "user_database true, a plugin or allow_anonymous true");
    }
}

static int either(int own, int all)
{
    return own >= 0 ? own : all;
}

void config_rights_settle(struct config_parser *p)
{
    struct config *c = p->config;
    struct config_rights all = p->rights;
    settle_standard(p);
    settle_realms(p);
    if (c->per_listener_settings) {
        config_rights_init(&all);
    }
    c->limits.empty_client_id = false;
    for (size_t i = 0; i < c->listener_count; i++) {
        const struct config_rights *own = &p->own[i];
        struct session_listener *policy = &c->listeners[i].policy;
        bool empty = either(own->empty_client_id, all.empty_client_id) != 0;
        const char *prefix = own->prefix[0] != '\0'  ? own->prefix
                             : all.prefix[0] != '\0' ? all.prefix
                                                     : "auto-";
        settle_anonymous(p, i, either(own->anonymous, all.anonymous));
        policy->refuse_empty_client_id = !empty;
        c->limits.empty_client_id = c->limits.empty_client_id || empty;
        snprintf(policy->client_id_prefix, sizeof(policy->client_id_prefix),
                 "%s", prefix);
    }
}

void config_rights_close(struct config_parser *p)
{
    for (size_t i = 0; i < p->plugin_count; i++) {
        config_plugin_close(&p->plugins[i]->spec);
        mem_free(p->plugins[i]->name);
        mem_free(p->plugins[i]);
    }
    mem_free(p->plugins);
}
