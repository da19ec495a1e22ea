/* include_dir: the files of a directory, read as if they stood there. */
#include "broker/config/parser.h"

#include "base/error.h"
#include "base/mem.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* True when the file is one of those that led here. */
static bool is_open(const struct config_parser *p, const struct stat *st)
{
    for (size_t i = 0; i < p->depth; i++) {
        if (p->chain[i].st_dev == st->st_dev &&
            p->chain[i].st_ino == st->st_ino) {
            return true;
        }
    }
    return false;
}

int config_read_file(struct config_parser *p, const char *path,
                     const char *name)
{
    FILE *f = fopen(path, "re");
    struct stat st;
    if (f == NULL || fstat(fileno(f), &st) != 0) {
        int reason = errno;
        if (f != NULL) {
            (void)fclose(f);
        }
        errno = reason;
        return ERR_IO;
    }
    if (is_open(p, &st)) {
        (void)fclose(f);
        return ERR_EXISTS;
    }
    p->chain[p->depth++] = st;
    config_read_stream(p, f, name);
    p->depth--;
    (void)fclose(f); /* was only read */
    return 0;
}

static int is_config(const struct dirent *entry)
{
    size_t len = strlen(entry->d_name);
    return len > strlen(".conf") &&
           strcmp(entry->d_name + len - strlen(".conf"), ".conf") == 0;
}

/* As Mosquitto: capitals first, whatever the locale. */
static int compare_names(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name);
}

static void include_file(struct config_parser *p, const char *path,
                         const char *name)
{
    struct config_origin at = p->at;
    struct listener_options *listener = p->listener;
    struct config_plugin *plugin = p->plugin;
    int rc = config_read_file(p, path, name);
    int reason = errno;
    p->at = at;
    p->listener = listener;
    p->plugin = plugin;
    if (rc == ERR_EXISTS) {
        config_complain(p, "include_dir forms a cycle through %s", name);
    } else if (rc != 0) {
        config_complain(p, "include_dir: %s cannot be read: %s", name,
                        strerror(reason));
    }
}

static void include_entry(struct config_parser *p, const char *dir,
                          const char *shown, const char *entry)
{
    if (p->config->source_count == CONFIG_SOURCES_MAX) {
        if (!p->sources_told) {
            config_complain(p, "include_dir includes more than %d files",
                            CONFIG_SOURCES_MAX);
        }
        p->sources_told = true;
        return;
    }
    char *path = mem_printf("%s/%s", dir, entry);
    char *name = mem_printf("%s/%s", shown, entry);
    include_file(p, path, name);
    mem_free(path);
    mem_free(name);
}

void config_take_include_dir(struct config_parser *p, char **words, size_t n)
{
    if (p->depth >= CONFIG_DEPTH_MAX) {
        config_complain(p, "include_dir is nested deeper than %d files",
                        CONFIG_DEPTH_MAX);
        return;
    }
    /* The files' lines take the place of this one. */
    char *dir = mem_strdup(words[0]);
    char *shown = mem_strdup(config_show(p, words[0]));
    struct dirent **entries = NULL;
    int count = scandir(dir, &entries, is_config, compare_names);
    if (count < 0) {
        config_complain(p, "include_dir: %s cannot be read: %s", shown,
                        strerror(errno));
    }
    for (int i = 0; i < count; i++) {
        include_entry(p, dir, shown, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
    mem_free(shown);
    mem_free(dir);
}
