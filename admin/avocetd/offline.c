#include "admin/avocetd/offline.h"

#include "admin/avocetd/identify.h"
#include "admin/avocetd/restore_review.h"
#include "admin/avocetd/salvage.h"
#include "admin/avocetd/user.h"
#include "admin/json/text.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"
#include "broker/config/config.h"
#include "broker/state/machine/checkpoint.h"
#include "broker/state/model/id_skip.h"
#include "cluster/offline/offline.h"
#include "cluster/offline/replace.h"
#include "cluster/options.h"
#include "storage/compact.h"
#include "storage/dir.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define PIECE_BYTES (1u << 20)
/* Left for a running node: twice its disk reserve. */
#define SPARE_BYTES (UINT64_C(512) << 20)

static struct offline_options options_of(const struct config *cfg)
{
    struct cluster_options cluster = {.id = cfg->node_id,
                                      .bootstrap = cfg->members,
                                      .bootstrap_n = cfg->member_count,
                                      .listen = cfg->cluster_listener,
                                      .advertise = cfg->cluster_advertise};
    return (struct offline_options){
        .data_dir = cfg->data_dir,
        .id = cfg->node_id,
        .name = cfg->cluster_listener != NULL ? cfg->cluster_name : NULL,
        .address = options_address(&cluster),
        .map_bytes = cfg->map_bytes,
        .state_format = CHECKPOINT_FORMAT,
        .state_format_max = CHECKPOINT_FORMAT_MAX,
    };
}

/* Only a terminal can be asked. */
static bool confirmed(const struct offline_order *order, const char *what)
{
    char answer[8] = "";
    if (order->yes) {
        return true;
    }
    fprintf(stderr, "%s\n", what);
    if (!isatty(STDIN_FILENO)) {
        fputs("avocetd: add --yes to confirm\n", stderr);
        return false;
    }
    fputs("Continue? Type yes: ", stderr);
    return fgets(answer, sizeof answer, stdin) != NULL &&
           strcmp(answer, "yes\n") == 0;
}

static int rejoin(const struct config *cfg, const struct offline_order *order,
                  char *error)
{
    struct offline_options opt = options_of(cfg);
    if (cfg->cluster_listener == NULL) {
        (void)snprintf(error, 256,
                       "--rejoin requires cluster_listener: a standalone node "
                       "has no peer to copy the data from; if its data is "
                       "damaged, run avocetctl salvage");
        return ERR_INVALID;
    }
    if (!confirmed(
            order,
            "This moves the data of this node aside. The other nodes must have "
            "a quorum without it, so that it can copy the state from them.")) {
        return ERR_DENIED;
    }
    char *kept = NULL;
    int rc = offline_forget(&opt, &kept, error);
    if (kept != NULL && dir_exists(kept)) {
        printf("the data was moved to %s, in case no other node has it. Delete "
               "it when the cluster serves with all its data; until then it "
               "takes up disk space\n",
               kept);
    }
    mem_free(kept);
    if (rc == 0) {
        puts("this node is now empty; start it to copy the state from the "
             "other nodes");
    }
    return rc;
}

static void print_recovered(const struct config *cfg,
                            const struct offline_report *report)
{
    printf("node %u is now a one-node cluster, with all data up to log entry "
           "%llu\n",
           (unsigned)cfg->node_id, (unsigned long long)report->index);
    for (unsigned id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((report->others & CLUSTER_NODE_BIT(id)) != 0) {
            printf("node %u is no longer a member; to add it again, run "
                   "avocetd --rejoin there, which moves its data aside, and "
                   "start it (without cluster_node "
                   "lines, also run avocetctl cluster join %u ADDRESS here)\n",
                   id, id);
        }
    }
}

static int recover(const struct config *cfg, const struct offline_order *order,
                   char *error)
{
    struct offline_options opt = options_of(cfg);
    struct offline_report report;
    struct offline_log_end end;
    int rc = offline_inspect(&opt, &end, error);
    if (rc != 0) {
        return rc;
    }
    fprintf(order->inspect || order->yes ? stdout : stderr,
            "node %u: last log term %llu, last log index %llu\n"
            "Recover on the survivor with the highest last log term, and among "
            "those, on the one with the highest last log index.\n",
            (unsigned)cfg->node_id, (unsigned long long)end.term,
            (unsigned long long)end.index);
    if (order->inspect) {
        return 0;
    }
    if (!confirmed(
            order,
            "This forms a new cluster from this node alone. Messages that the "
            "other nodes acknowledged but this node had not yet stored are "
            "lost. Do this only if the majority is permanently lost, on one "
            "node only, and make sure that the other nodes are stopped.")) {
        return ERR_DENIED;
    }
    struct buf command = {0};
    uint64_t random = 0;
    rand_secret(&random, sizeof random);
    id_skip_propose(&command, random);
    opt.first_command = buf_bytes(&command);
    rc = offline_recover(&opt, &report, error);
    buf_close(&command);
    if (rc == 0) {
        print_recovered(cfg, &report);
    }
    return rc;
}

struct backup_source {
    FILE *in;
    const char *spared; /* a directory whose disk must not fill up, or NULL */
};

static bool is_disk_low(const char *directory)
{
    struct statvfs fs;
    return statvfs(directory, &fs) == 0 && fs.f_bavail < fs.f_blocks / 4 &&
           (uint64_t)fs.f_bavail * fs.f_frsize < SPARE_BYTES;
}

static int next_piece(void *ctx, struct buf *out)
{
    const struct backup_source *source = ctx;
    FILE *in = source->in;
    if (source->spared != NULL && is_disk_low(source->spared)) {
        return ERR_NOSPACE;
    }
    size_t n = fread(buf_reserve(out, PIECE_BYTES), 1, PIECE_BYTES, in);
    out->len += n;
    if (n == PIECE_BYTES) {
        return 1;
    }
    return ferror(in) ? ERR_IO : 0;
}

/* Redirects `opt` to *directory, which the caller frees. */
static int begin_preparing(struct offline_options *opt, char **directory,
                           char *error)
{
    int rc = daemon_become_owner(opt->data_dir);
    rc = rc != 0 ? rc : replace_begin(opt->data_dir, directory, error);
    opt->data_dir = *directory;
    return rc;
}

static int restore(const struct config *cfg, const struct offline_order *order,
                   char *error)
{
    struct offline_options opt = options_of(cfg);
    bool piped = strcmp(order->file, "-") == 0;
    FILE *in = piped ? stdin : fopen(order->file, "re");
    if (in == NULL) {
        (void)snprintf(error, 256, "%.160s cannot be read: %s", order->file,
                       strerror(errno));
        return ERR_IO;
    }
    struct restore_review review = {.freeze = order->frozen || !order->paused,
                                    .replaces = order->prepare,
                                    .level_max = cfg->feature_level,
                                    .outbound.pause = order->paused};
    opt.review = restore_review_state;
    opt.review_ctx = &review;
    char *prepared = NULL;
    int rc = order->prepare ? begin_preparing(&opt, &prepared, error) : 0;
    struct backup_source source = {.in = in, .spared = prepared};
    rc = rc != 0 ? rc : offline_restore(&opt, next_piece, &source, error);
    mem_free(prepared);
    if (!piped) {
        (void)fclose(in); /* read only */
    }
    if (rc == 0) {
        puts(order->prepare ? "the backup is complete and usable"
                            : "the backup was restored; start this node to "
                              "begin a new cluster");
        restore_review_advise(&review, cfg);
    }
    outbound_close(&review.outbound);
    return rc;
}

static int compact(const struct config *cfg, const struct offline_order *order,
                   char *error)
{
    struct offline_options opt = options_of(cfg);
    struct compact_report report;
    int rc = offline_compact(&opt, &report, error);
    if (rc == 0) {
        printf("compacted %s from %.1f MiB to %.1f MiB; start the node, and "
               "wait until it serves before you stop another one\n",
               cfg->data_dir, (double)report.before / (1 << 20),
               (double)report.after / (1 << 20));
    }
    return rc;
}

static int salvage(const struct config *cfg, const struct offline_order *order,
                   char *error)
{
    struct offline_options opt = options_of(cfg);
    opt.review = order->frozen ? restore_review_freeze : NULL;
    int rc = daemon_salvage(&opt, order->file, order->skips, error);
    if (rc == 0 && order->frozen) {
        puts(RESTORE_FROZEN_TEXT);
    }
    return rc;
}

static int identify(const struct config *cfg, const struct offline_order *order,
                    char *error)
{
    struct offline_options opt = options_of(cfg);
    /* As root, LMDB would write through any link that the owner has made. */
    int rc = daemon_return_stores(cfg->data_dir, cfg->data_dir);
    rc = rc != 0 ? rc : daemon_become_owner(cfg->data_dir);
    return rc != 0 ? rc : daemon_identify(&opt, error);
}

static int describe(const struct config *cfg, const struct offline_order *order,
                    char *error)
{
    return daemon_describe(cfg, error);
}

static int prepare_empty(const struct config *cfg,
                         const struct offline_order *order, char *error)
{
    struct offline_options opt = options_of(cfg);
    char *prepared = NULL;
    int rc = begin_preparing(&opt, &prepared, error);
    rc = rc != 0 ? rc : replace_write_empty(&opt, order->origin, error);
    mem_free(prepared);
    return rc;
}

static int prepare_cancel(const struct config *cfg,
                          const struct offline_order *order, char *error)
{
    int rc = daemon_become_owner(cfg->data_dir);
    if (rc == 0) {
        replace_cancel(cfg->data_dir);
    }
    return rc;
}

bool daemon_parse_prepare(struct offline_order *order, const char *value)
{
    uint64_t origin = 0;
    if (value == NULL) {
        order->prepare = true;
    } else if (strcmp(value, "cancel") == 0) {
        order->task = OFFLINE_PREPARE_CANCEL;
    } else if (text_number(bytes_str(value), &origin) && origin != 0 &&
               origin <= UINT32_MAX) {
        order->task = OFFLINE_PREPARE_EMPTY;
        order->origin = (uint32_t)origin;
    } else {
        return false;
    }
    return true;
}

static bool complete_replacement(const struct config *cfg)
{
    char error[256] = "";
    if (replace_complete(cfg->data_dir, error) != 0) {
        fprintf(stderr, "avocetd: %s\n", error);
        return false;
    }
    return true;
}

bool daemon_complete_replacement(const struct config *cfg)
{
    if (geteuid() != 0 || !replace_is_pending(cfg->data_dir)) {
        return complete_replacement(cfg);
    }
    /* Root would move any directory that the owner has linked to. This process
     * may still need root, so a child becomes the owner. */
    pid_t child = fork();
    if (child == 0) {
        bool completed = daemon_become_owner(cfg->data_dir) == 0 &&
                         complete_replacement(cfg);
        _exit(completed ? 0 : 1);
    }
    int status = 0;
    if (child < 0 || waitpid(child, &status, 0) != child) {
        fprintf(stderr, "avocetd: cannot replace the data in %s: %s\n",
                cfg->data_dir, strerror(errno));
        return false;
    }
    return status == 0;
}

int daemon_offline(const struct config *cfg, const struct offline_order *order)
{
    static int (*const tasks[])(const struct config *,
                                const struct offline_order *, char *) = {
        [OFFLINE_REJOIN] = rejoin,
        [OFFLINE_RECOVER] = recover,
        [OFFLINE_RESTORE] = restore,
        [OFFLINE_COMPACT] = compact,
        [OFFLINE_SALVAGE] = salvage,
        [OFFLINE_IDENTIFY] = identify,
        [OFFLINE_DESCRIBE] = describe,
        [OFFLINE_PREPARE_EMPTY] = prepare_empty,
        [OFFLINE_PREPARE_CANCEL] = prepare_cancel,
    };
    char error[256] = "";
    hash_init();
    int rc = tasks[order->task](cfg, order, error);
    if (rc != 0 && error[0] != '\0') {
        fprintf(stderr, "avocetd: %s\n", error);
    }
    const char *written =
        order->task == OFFLINE_SALVAGE ? order->file : cfg->data_dir;
    /* A command that failed may have replaced a file too. */
    int returned = daemon_return_stores(cfg->data_dir,
                                        rc == 0 ? written : cfg->data_dir);
    rc = rc != 0 ? rc : returned;
    rc = rc != 0 ? rc : daemon_become_user(cfg->user, written, NULL);
    return rc == 0 ? 0 : 1;
}
