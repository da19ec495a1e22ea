#include "admin/avocetctl/offline.h"

#include "admin/avocetctl/call.h"
#include "base/mem.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

char *offline_find_daemon(void)
{
    static const char *const places[] = {"avocetd", INSTALLED_DAEMON};
    char self[PATH_MAX];
    if (realpath("/proc/self/exe", self) == NULL) {
        perror("avocetctl: cannot locate avocetd: /proc/self/exe");
        return NULL;
    }
    const char *dir = dirname(self);
    for (size_t i = 0; i < COUNT(places); i++) {
        char *path = mem_printf("%s/%s", dir, places[i]);
        if (access(path, F_OK) == 0) {
            return path;
        }
        mem_free(path);
    }
    fprintf(stderr, "avocetctl: cannot find avocetd in %s or at %s/%s\n", dir,
            dir, INSTALLED_DAEMON);
    return NULL;
}

static int exec_daemon(const struct control *c, const char *order)
{
    const char *config = c->config != NULL ? c->config : OFFLINE_CONFIG_DEFAULT;
    if (c->url_given) { /* another node may be meant than would be changed */
        return control_usage("this command changes the files of a local node; "
                             "select the node with --config, not --url");
    }
    if (access(config, R_OK) != 0) {
        fprintf(stderr,
                "avocetctl: cannot read the configuration file %s "
                "(see --config): %s\n",
                config, strerror(errno));
        return FAILED;
    }
    char *path = offline_find_daemon();
    if (path != NULL) {
        /* A confirmation is irrelevant to --inspect and --restore. */
        const char *flag = c->inspect  ? "--inspect"
                           : c->paused ? "--paused"
                           : c->yes    ? "--yes"
                                       : NULL;
        execl(path, path, "--config", config, order,
              c->frozen ? "--frozen" : flag, c->frozen ? flag : NULL,
              (char *)NULL);
        fprintf(stderr, "avocetctl: cannot run %s: %s\n", path,
                strerror(errno));
        mem_free(path);
    }
    return FAILED;
}

int offline_exec_recover(const struct control *c)
{
    return exec_daemon(c, "--recover");
}

int offline_exec_restore(const struct control *c)
{
    char *order = mem_printf("--restore=%s", c->words[0]);
    int rc = exec_daemon(c, order);
    mem_free(order);
    return rc;
}

int offline_exec_compact(const struct control *c)
{
    return exec_daemon(c, "--compact");
}

int offline_exec_salvage(const struct control *c)
{
    char *order = mem_printf("--salvage=%s", c->words[0]);
    int rc = exec_daemon(c, order);
    mem_free(order);
    return rc;
}
