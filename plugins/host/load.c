#include "plugins/host/load.h"

#include "base/dictionary.h"
#include "base/error.h"
#include "base/log.h"
#include "plugins/api/shipped.h"

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ERROR_SIZE 256

static const struct avocet_plugin *const shipped[] = {
    &passwd_plugin, &acl_plugin, &database_plugin, &psk_plugin,
    &subscribe_plugin};

/* Version 1 began with this much. */
#define PLUGIN_SIZE_MIN                                                        \
    (offsetof(struct avocet_plugin, event) +                                   \
     sizeof(((struct avocet_plugin *)NULL)->event))

int load_take(struct avocet_plugin *out, const struct avocet_plugin *theirs,
              const char *plugin, char *error)
{
    if (theirs == NULL) {
        snprintf(error, ERROR_SIZE,
                 "plugin %s does not support plugin ABI version %u", plugin,
                 AVOCET_PLUGIN_ABI);
        return ERR_VERSION;
    }
    if (theirs->abi != AVOCET_PLUGIN_ABI ||
        theirs->struct_size < PLUGIN_SIZE_MIN) {
        snprintf(error, ERROR_SIZE,
                 "plugin %s has ABI version %u and a description of %u bytes; "
                 "version %u and at least %zu bytes are required",
                 plugin, theirs->abi, theirs->struct_size, AVOCET_PLUGIN_ABI,
                 PLUGIN_SIZE_MIN);
        return ERR_VERSION;
    }
    size_t size =
        theirs->struct_size < sizeof *out ? theirs->struct_size : sizeof *out;
    *out = (struct avocet_plugin){0};
    memcpy(out, theirs, size);
    bool bad_exchange =
        (out->exchange_start == NULL) != (out->exchange_next == NULL);
    if (out->open == NULL || out->name == NULL || bad_exchange) {
        snprintf(error, ERROR_SIZE, "plugin %s has no %s", plugin,
                 out->open == NULL            ? "open()"
                 : out->name == NULL          ? "name"
                 : out->exchange_next == NULL ? "exchange_next()"
                                              : "exchange_start()");
        return ERR_INVALID;
    }
    return 0;
}

static int check_file(const char *path, struct stat *st, char *error)
{
    if (stat(path, st) != 0) {
        snprintf(error, ERROR_SIZE, "plugin %s cannot be read: %s", path,
                 strerror(errno));
        return ERR_IO;
    }
    if (!S_ISREG(st->st_mode)) {
        snprintf(error, ERROR_SIZE, "plugin %s is not a regular file", path);
        return ERR_INVALID;
    }
    if ((st->st_mode & S_IWOTH) != 0) {
        snprintf(error, ERROR_SIZE,
                 "plugin %s is world-writable; run chmod o-w on it", path);
        return ERR_DENIED;
    }
    return 0;
}

static int reject_mosquitto_plugin(const char *path, char *error)
{
    snprintf(error, ERROR_SIZE,
             "%.80s is a Mosquitto plugin, which Avocet cannot load; use "
             "user_database, "
             "'plugin http' or 'plugin jwt' instead, or port it (see "
             "contributing/writing-plugins.md)",
             strrchr(path, '/') + 1);
    return ERR_INVALID;
}

static int take_library(struct load *out, const char *path, char *error)
{
    void *symbol = dlsym(out->library, AVOCET_PLUGIN_SYMBOL);
    avocet_plugin_fn *fn = NULL;
    if (symbol == NULL &&
        (dlsym(out->library, "mosquitto_plugin_version") != NULL ||
         dlsym(out->library, "mosquitto_auth_plugin_version") != NULL)) {
        return reject_mosquitto_plugin(path, error);
    }
    if (symbol == NULL) {
        snprintf(error, ERROR_SIZE, "plugin %s does not export %s()", path,
                 AVOCET_PLUGIN_SYMBOL);
        return ERR_INVALID;
    }
    /* ISO C has no cast from an object's to a function's pointer. */
    memcpy(&fn, &symbol, sizeof fn);
    symbol = dlsym(out->library, BRIDGE_POLL_SYMBOL);
    memcpy(&out->poll_bridges, &symbol, sizeof out->poll_bridges);
    return load_take(&out->plugin, fn(AVOCET_PLUGIN_ABI), path, error);
}

struct file_version {
    const char *path;
    uint64_t fields[4];
};

/* By path: the version of the file from which a library was loaded. */
static struct dictionary loaded_versions = DICTIONARY_EMPTY;

static void warn_if_different(void *version, struct bytes loaded)
{
    const struct file_version *now = version;
    if (!bytes_equal(loaded, bytes_of(now->fields, sizeof now->fields))) {
        log_warning("config",
                    "plugin %s has changed; restart the node to apply the "
                    "change",
                    now->path);
    }
}

/* dlopen() returns a library that is already loaded, and ignores its file. */
static void check_version(const char *path, const struct stat *st)
{
    struct file_version now = {path,
                               {(uint64_t)st->st_ino, (uint64_t)st->st_size,
                                (uint64_t)st->st_mtim.tv_sec,
                                (uint64_t)st->st_mtim.tv_nsec}};
    void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL | RTLD_NOLOAD);
    if (library == NULL) {
        dictionary_set(&loaded_versions, bytes_str(path),
                       bytes_of(now.fields, sizeof now.fields));
        return;
    }
    (void)dlclose(library); /* its first user still has it */
    (void)dictionary_get(&loaded_versions, bytes_str(path), warn_if_different,
                         &now);
}

static int open_library(struct load *out, const char *path, char *error)
{
    struct stat st;
    int rc = check_file(path, &st, error);
    if (rc != 0) {
        return rc;
    }
    check_version(path, &st);
    out->library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (out->library == NULL) {
        const char *why = dlerror();
        /* It calls functions that only Mosquitto's broker exports. */
        if (why != NULL &&
            (strstr(why, "undefined symbol: mosquitto_") != NULL ||
             strstr(why, "undefined symbol: _mosquitto_") != NULL)) {
            return reject_mosquitto_plugin(path, error);
        }
        snprintf(error, ERROR_SIZE, "plugin %s cannot be loaded: %s", path,
                 why != NULL ? why : "unknown error");
        return ERR_INVALID;
    }
    rc = take_library(out, path, error);
    if (rc != 0) {
        load_close(out);
    }
    return rc;
}

/* Where the shared objects lie that come with Avocet: beside the program, as
 * installed (/usr/sbin, /usr/lib/avocet) and as built. */
static int open_by_name(struct load *out, const char *name, char *error)
{
    char program[PATH_MAX];
    char path[PATH_MAX + 64];
    ssize_t size = readlink("/proc/self/exe", program, sizeof program - 1);
    size_t letters = strspn(name, "abcdefghijklmnopqrstuvwxyz-");
    if (size > 0 && letters > 0 && letters < 32 && name[letters] == '\0') {
        program[size] = '\0';
        *strrchr(program, '/') = '\0';
        (void)snprintf(path, sizeof path, "%s/../lib/avocet/%s.so", program,
                       name);
        if (access(path, F_OK) == 0) {
            return open_library(out, path, error);
        }
    }
    snprintf(error, ERROR_SIZE,
             "unknown plugin \"%s\"; use an absolute path or the name of a "
             "built-in plugin (see guides/plugins.md)",
             name);
    return ERR_NOTFOUND;
}

int load_open(struct load *out, const char *plugin, char *error)
{
    *out = (struct load){0};
    if (plugin[0] == '/') {
        return open_library(out, plugin, error);
    }
    for (size_t i = 0; i < sizeof shipped / sizeof shipped[0]; i++) {
        if (strcmp(shipped[i]->name, plugin) == 0) {
            return load_take(&out->plugin, shipped[i], plugin, error);
        }
    }
    return open_by_name(out, plugin, error);
}

void load_close(struct load *l)
{
    if (l->library != NULL) {
        (void)dlclose(l->library);
    }
    *l = (struct load){0};
}
