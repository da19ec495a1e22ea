#include "admin/avocetctl/deploy/archive.h"

#include "admin/avocetctl/call.h"
#include "admin/avocetctl/deploy/node.h"
#include "admin/avocetctl/deploy/quorum.h"
#include "admin/avocetctl/deploy/survey.h"
#include "admin/avocetctl/deploy/system.h"
#include "base/mem.h"

#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

static struct buf staged_daemon; /* the path that the script has printed */

#define SCRIPT "libexec/avocet/install.sh"

char *archive_path(const char *name)
{
    char self[PATH_MAX];
    if (realpath("/proc/self/exe", self) == NULL) {
        return NULL;
    }
    const char *root = dirname(dirname(self));
    char *script = mem_printf("%s/" SCRIPT, root);
    bool is_archive = access(script, F_OK) == 0;
    mem_free(script);
    return is_archive ? mem_printf("%s/%s", root, name) : NULL;
}

/* The script's argument QUORUM. Only the script knows whether it restarts the
 * node. */
static const char *quorum_argument(const struct control *c)
{
    if (c->yes) {
        return "ignored";
    }
    struct api api = c->api;
    char *password = NULL;
    json_t *cluster = node_use_own_api(&api, &password) == DONE
                          ? survey_host(NULL, &api, NULL)
                          : NULL;
    mem_free(password);
    if (cluster == NULL) {
        return "unknown";
    }
    bool is_needed = quorum_needs_node(cluster);
    json_decref(cluster);
    return is_needed ? "lost" : "unaffected";
}

/* `c` is NULL for a step that does not need the quorum's state. */
static int run_step(const char *step, const struct control *c,
                    struct buf *output)
{
    char *script = archive_path(SCRIPT);
    if (script == NULL) {
        return DONE;
    }
    const char *argv[] = {script, step, c != NULL ? quorum_argument(c) : NULL,
                          NULL};
    bool succeeded = system_run(argv, output);
    mem_free(script);
    return succeeded ? DONE : FAILED;
}

int archive_install(const struct control *c, uint64_t timeout_ms)
{
    char *script = archive_path(SCRIPT);
    if (script == NULL) {
        return control_usage("BUNDLE is missing; only the avocetctl of the "
                             "portable archive installs without one");
    }
    const char *downgrade = c->force ? "downgrade" : NULL;
    const char *prepare[] = {script, "prepare", downgrade, NULL};
    int rc = node_begin_command(c);
    if (rc == DONE && !system_run(prepare, NULL)) {
        rc = FAILED;
    }
    if (rc != DONE) {
        mem_free(script);
        return rc;
    }
    char *timeout_s = mem_printf("%" PRIu64, (timeout_ms + 999) / 1000);
    const char *quorum = quorum_argument(c);
    const char *argv[] = {script, "install", timeout_s,
                          quorum, downgrade, NULL};
    bool succeeded = system_run(argv, NULL);
    mem_free(timeout_s);
    mem_free(script);
    return succeeded ? DONE : FAILED;
}

int archive_stage(void)
{
    return run_step("stage", NULL, &staged_daemon);
}

int archive_check_quorum(const struct control *c)
{
    return run_step("check", c, NULL);
}

int archive_activate(const struct control *c)
{
    return run_step("activate", c, NULL);
}

char *archive_staged_daemon(void)
{
    return staged_daemon.len == 0
               ? NULL
               : mem_printf("%.*s", (int)staged_daemon.len,
                            (const char *)staged_daemon.data);
}
