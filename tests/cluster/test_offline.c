/* What is done to the data of a node that does not run. */
#include "cluster/offline/offline.h"

#include "cluster/log/start.h"
#include "tests/cluster/node.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <lmdb.h>

static char dir[64];
static struct node node;

static void set_up(void)
{
    (void)snprintf(dir, sizeof dir, "/tmp/offline-test-XXXXXX");
    cr_assert_not_null(mkdtemp(dir));
}

static void tear_down(void)
{
    node_remove_dir(dir);
}

TestSuite(offline, .init = set_up, .fini = tear_down, .timeout = 60);

static const char *path_of(const char *name)
{
    static char path[4][160];
    static unsigned next;
    char *p = path[next++ % 4];
    (void)snprintf(p, sizeof path[0], "%s/%s", node.dir, name);
    return p;
}

static bool exists(const char *name)
{
    return access(path_of(name), F_OK) == 0;
}

/* The only member of its cluster, which its state tells and its log does not
 * any more. */
static void make_only_member(void)
{
    node_init(&node, 1, dir);
    node_start(&node, NULL, 0, false);
    node_post(&node, NODE_PROPOSE, 2000, NULL);
    node_await(node.applied_count == 2000);
    node_post(&node, NODE_CHECKPOINT, 0, NULL);
    node_await(node.first_index > 1);
    node_post(&node, NODE_PROPOSE, 2000, NULL);
    node_await(node.applied_count == 4000);
    node_stop(&node, false);
}

static struct offline_options options(void)
{
    return (struct offline_options){.data_dir = node.dir,
                                    .id = 1,
                                    .map_bytes = (size_t)1 << 30,
                                    .state_format = 1};
}

static void forget_only_copy(void)
{
    struct offline_options opt = options();
    char error[256] = "";
    char *moved = NULL;
    cr_assert_eq(offline_forget(&opt, &moved, error), 0, "%s", error);
    cr_assert_str_eq(moved, path_of("only-copy"));
    mem_free(moved);
    cr_assert(exists("only-copy/state/data.mdb"));
    cr_assert(exists("only-copy/log"));
    cr_assert_not(exists("state"));
}

Test(offline, the_only_copy_is_kept)
{
    make_only_member();
    forget_only_copy();
}

static void damage(const char *file)
{
    int fd = open(path_of(file), O_WRONLY);
    static const char garbage[8192];
    cr_assert_eq(write(fd, garbage, sizeof garbage), (ssize_t)sizeof garbage);
    (void)close(fd);
}

Test(offline, the_only_copy_is_kept_when_its_log_is_damaged)
{
    make_only_member();
    damage("log/data.mdb");
    forget_only_copy();
}

Test(offline, the_only_copy_is_kept_when_nothing_tells_that_it_is)
{
    make_only_member();
    damage("log/data.mdb");
    damage("state/data.mdb");
    forget_only_copy();
}

/* LMDB's page: flags at 10, end of the nodes' places at 12, the places from 16
 * on; a node's key is behind 8 bytes. */
static bool is_leaf_of(const uint8_t *page, uint64_t from, uint64_t to)
{
    uint16_t flags = 0;
    uint16_t end = 0;
    uint16_t at = 0;
    uint64_t key = 0;
    memcpy(&flags, page + 10, 2);
    memcpy(&end, page + 12, 2);
    memcpy(&at, page + 16, 2);
    if (flags != 2 || end < 18 || at > 4000) {
        return false;
    }
    memcpy(&key, page + at + 8, 8);
    return key >= from && key <= to;
}

/* It opens, since its ends are sound, and ends the process that reads on. */
Test(offline, the_only_copy_is_kept_when_its_log_ends_the_reader)
{
    make_only_member();
    int fd = open(path_of("log/data.mdb"), O_RDWR);
    uint8_t page[4096];
    for (off_t at = 0; pread(fd, page, 4096, at) == 4096; at += 4096) {
        if (is_leaf_of(page, node.index - 100, node.index - 60)) {
            memset(page, 0, sizeof page);
            cr_assert_eq(pwrite(fd, page, 4096, at), 4096);
        }
    }
    (void)close(fd);
    forget_only_copy();
}

Test(offline, the_only_copy_is_kept_when_its_log_is_gone)
{
    make_only_member();
    node_remove_dir(path_of("log"));
    forget_only_copy();
}

Test(offline, the_only_copy_is_kept_by_a_second_attempt)
{
    make_only_member();
    cr_assert_eq(mkdir(path_of("only-copy"), 0700), 0);
    cr_assert_eq(rename(path_of("state"), path_of("only-copy/state")), 0);
    forget_only_copy();
    cr_assert(exists("only-copy/log/data.mdb"));
}

static struct entry_log *open_log(void)
{
    struct env_options env = {.path = path_of("log"),
                              .kind = "log",
                              .version = LOG_VERSION,
                              .map_bytes = (size_t)1 << 30,
                              .sync = true};
    struct entry_log *log = NULL;
    char error[256] = "";
    cr_assert_eq(entry_log_open(&log, &env, error), 0, "%s", error);
    return log;
}

Test(offline, an_earlier_copy_is_kept_too)
{
    make_only_member();
    forget_only_copy();
    struct offline_options opt = options();
    char error[256] = "";
    char *moved = NULL;
    cr_assert_eq(offline_forget(&opt, &moved, error), 0, "%s", error);
    cr_assert_str_eq(moved, path_of("only-copy/2"));
    mem_free(moved);
    cr_assert(exists("only-copy/state/data.mdb"));
    cr_assert(exists("only-copy/2/log/data.mdb"));
}

static int no_backup(void *ctx, struct buf *out)
{
    return ERR_IO; /* nobody should come to read it */
}

/* As that of a node which was just restored, or got everything from others. */
Test(offline, a_node_with_an_empty_log_is_not_restored_over)
{
    make_only_member();
    node_remove_dir(path_of("log"));
    entry_log_close(open_log());
    struct offline_options opt = options();
    char error[256] = "";
    cr_assert_eq(offline_restore(&opt, no_backup, NULL, error), ERR_EXISTS);
}

/* What the node says of its cluster, and of the one that it came from. */
static struct log_start recover(uint64_t others)
{
    struct offline_options opt = options();
    struct offline_report report;
    char error[256] = "";
    cr_assert_eq(offline_recover(&opt, &report, error), 0, "%s", error);
    cr_assert_eq(report.others, others);
    struct entry_log *log = open_log();
    struct log_start start;
    cr_assert_eq(log_start_read(&start, log, 1, 0, 0, error), 0, "%s", error);
    entry_log_close(log);
    log_start_close(
        &(struct log_start){.records = start.records, .n = start.n});
    return start;
}

static void make_member_of_three(void)
{
    static struct node others[2];
    struct node *all[] = {&node, &others[0], &others[1]};
    struct cluster_member members[3] = {0};
    for (size_t i = 0; i < 3; i++) {
        node_init(all[i], i + 1, dir);
        members[i].id = i + 1;
        (void)snprintf(members[i].address, sizeof members[i].address, "%s",
                       all[i]->address);
    }
    for (size_t i = 0; i < 3; i++) {
        node_start(all[i], members, 3, true);
    }
    node_await(node.incarnation != 0);
    for (size_t i = 0; i < 3; i++) {
        node_stop(all[i], false);
    }
}

/* Those who were left out stop when they hear of it: also if it was done twice.
 */
Test(offline, a_second_recovery_replaces_the_same_cluster)
{
    make_member_of_three();
    struct log_start once = recover(0xc);
    cr_assert_neq(once.replaces, 0);
    struct log_start twice = recover(0);
    cr_assert_eq(twice.origin, once.origin);
    cr_assert_eq(twice.replaces, once.replaces);
}

/* The number of the log's last one. */
static size_t log_transaction(void)
{
    MDB_env *env = NULL;
    MDB_envinfo info;
    cr_assert_eq(mdb_env_create(&env), 0);
    cr_assert_eq(mdb_env_open(env, path_of("log"), MDB_RDONLY, 0600), 0);
    cr_assert_eq(mdb_env_info(env, &info), 0);
    mdb_env_close(env);
    return info.me_last_txnid;
}

/* Half of it would be a cluster of the old members that stops the others. */
Test(offline, a_recovery_is_done_at_once)
{
    make_member_of_three();
    size_t before = log_transaction();
    (void)recover(0xc);
    cr_assert_eq(log_transaction(), before + 1);
}

/* Or a program would read what it does not understand. */
Test(offline, a_state_of_an_older_format_is_not_recovered_and_stays_that)
{
    make_only_member();
    struct offline_options opt = options();
    struct offline_report report;
    char error[256] = "";
    opt.state_format = 2;
    cr_assert_eq(offline_recover(&opt, &report, error), ERR_VERSION);
    opt.state_format = 1;
    cr_assert_eq(offline_recover(&opt, &report, error), 0, "%s", error);
}

Test(offline, the_only_copy_of_an_older_format_is_kept_as_that)
{
    make_only_member();
    struct offline_options opt = options();
    char *moved = NULL;
    char error[256] = "";
    opt.state_format = 2;
    cr_assert_eq(offline_forget(&opt, &moved, error), 0, "%s", error);
    mem_free(moved);
    struct env_options env = {.path = path_of("only-copy/state"),
                              .kind = "state",
                              .version = 1,
                              .map_bytes = (size_t)1 << 30};
    struct env *kept = NULL;
    cr_assert_eq(env_open(&kept, &env, error), 0, "%s", error);
    env_close(kept);
}
