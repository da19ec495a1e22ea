#include "cluster/log/writer.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/common/levels.h"
#include "cluster/common/message.h"
#include "cluster/log/batch.h"
#include "cluster/log/mover.h"
#include "storage/flags.h"
#include "storage/log_verify.h"

#include <assert.h>
#include <stdatomic.h>

#define RETRY_MIN_MS   50u
#define RETRY_MAX_MS   2000u
#define SLOW_COMMIT_MS 1000u
/* Entries deleted by one transaction, behind a checkpoint. A write that needs
 * LMDB waits for it, and so does a full journal file. */
#define TRIM_SLICE 500u

enum job_type {
    JOB_WRITE,
    JOB_INCARNATION,
    JOB_UPGRADE,
    JOB_REWRITE,
    JOB_MOVED,
    JOB_STOP
};

struct job {
    struct inbox_item item;
    struct core_write write;
    uint64_t incarnation;
    uint32_t version; /* of JOB_UPGRADE */
};

struct log_writer {
    struct entry_log *log;
    struct inbox *done;
    struct inbox *in;
    struct thread *thread;
    _Atomic bool full, yields;
    struct inbox_item *unposted_first, *unposted_last;
    uint32_t version; /* the format that was asked for */
    /* below: the log thread's */
    struct log_mover *mover;
    struct inbox_item moved; /* JOB_MOVED; with the mover while `moving` */
    bool moving;
    uint64_t slow_commits;    /* in a row */
    struct inbox_item *first; /* waiting jobs, oldest first */
    struct inbox_item **last; /* where the next one is linked */
    struct log_batch batch;
    uint64_t trim_to; /* asked for, done in slices; 0: nothing */
    bool stop;
};

static struct job *job_of(struct inbox_item *item)
{
    return (struct job *)(void *)item; /* its first member */
}

/* Never tried again: what a failed sync has dropped is not found by the next
 * one. */
static _Noreturn void fail(struct log_writer *w, int rc)
{
    if (rc == ERR_CORRUPT) {
        (void)flag_store(env_path(entry_log_env(w->log)), FLAG_DAMAGED, true);
    }
    fatal("cluster",
          "%s cannot be written (%s): its contents are uncertain, so "
          "this node stops; check the disk and start the node again. If the "
          "disk was damaged, first run avocetd --rejoin, which moves this "
          "node's data aside to copy that of the other nodes; on a single "
          "node, restore a backup instead",
          env_path(entry_log_env(w->log)), error_text(rc));
}

static void upgrade(struct log_writer *w, uint32_t version)
{
    int rc = entry_log_upgrade(w->log, version);
    if (rc == ERR_NOSPACE) {
        log_warning("cluster", "no space for the log's journal: commits are "
                               "slower until the next start");
    } else if (rc != 0) {
        fail(w, rc);
    }
}

/* Without space, the verifier asks again. */
static void rewrite_journals(struct log_writer *w)
{
    int rc = entry_log_rewrite_journals(w->log);
    if (rc != 0 && rc != ERR_NOSPACE) {
        fail(w, rc);
    }
}

/* Without space, commit() does the same work, and reports and waits. */
static void end_move(struct log_writer *w)
{
    int rc = entry_log_move_end(w->log);
    if (rc != 0 && rc != ERR_NOSPACE) {
        fail(w, rc);
    }
    w->moving = false;
}

static void await_move(struct log_writer *w)
{
    while (w->moving) {
        (void)inbox_wait(w->in, -1); /* jobs just queue up */
    }
}

static void on_job(void *ctx, struct inbox_item *item)
{
    struct log_writer *w = ctx;
    if (item->type == JOB_MOVED) {
        end_move(w);
        return;
    }
    if (item->type == JOB_UPGRADE) {
        upgrade(w, job_of(item)->version);
        mem_free(item);
        return;
    }
    if (item->type == JOB_REWRITE) {
        rewrite_journals(w);
        mem_free(item);
        return;
    }
    if (item->type == JOB_STOP) {
        w->stop = true;
        mem_free(item);
        return;
    }
    *w->last = item;
    w->last = &item->next;
}

static struct job *first_job(struct log_writer *w)
{
    return w->first == NULL ? NULL : job_of(w->first);
}

static void drop_first(struct log_writer *w)
{
    struct inbox_item *item = w->first;
    w->first = item->next;
    if (w->first == NULL) {
        w->last = &w->first;
    }
    mem_free(job_of(item));
}

static void report(struct log_writer *w, uint64_t op, uint64_t incarnation)
{
    struct log_done *d = mem_zalloc(1, sizeof *d);
    d->item.type = CLUSTER_LOG_DONE;
    d->deleted = env_is_deleted(entry_log_env(w->log));
    d->op = op;
    d->incarnation = incarnation;
    inbox_post(w->done, &d->item);
}

/* Returns the last index of the next slice to delete, or 0. */
static uint64_t next_trim(const struct log_writer *w)
{
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(w->log, &first, &last);
    if (w->trim_to < first || last < first) {
        return 0;
    }
    uint64_t to = first + TRIM_SLICE - 1;
    return to < w->trim_to ? to : w->trim_to;
}

static void begin_move(struct log_writer *w)
{
    if (!w->moving && entry_log_move_begin(w->log, next_trim(w))) {
        w->moving = true;
        log_mover_run(w->mover, &w->moved);
    }
}

/* A batch that needs LMDB waits for the mover. */
static int commit_batch(struct log_writer *w)
{
    struct entry_log_batch *c = &w->batch.commit;
    if (w->moving) {
        int rc = entry_log_append(w->log, c);
        if (rc != ERR_FULL) {
            return rc;
        }
        await_move(w);
    }
    if (!c->wipe) {
        c->trim_to = entry_log_can_move(w->log) ? 0 : next_trim(w);
    }
    return entry_log_commit(w->log, c);
}

/* Syncs count as slow after SLOW_COMMITS commits in a row that each took
 * SLOW_SYNC_US longer than their bytes explain. */
#define SLOW_COMMITS       16u
#define SLOW_SYNC_US       1000u
#define WRITE_BYTES_PER_US 400u

static int commit_timed(struct log_writer *w)
{
    uint64_t slow_at_us =
        clock_mono_us() + SLOW_SYNC_US + w->batch.bytes / WRITE_BYTES_PER_US;
    w->batch.commit.slow_syncs = w->slow_commits >= SLOW_COMMITS;
    int rc = commit_batch(w);
    if (w->batch.commit.n > 0) {
        w->slow_commits =
            clock_mono_us() >= slow_at_us ? w->slow_commits + 1 : 0;
    }
    return rc;
}

/* One attempt to make durable what `batch` holds, or this incarnation. */
static int commit_once(struct log_writer *w, uint64_t incarnation)
{
    if (incarnation == 0) {
        return commit_timed(w);
    }
    await_move(w);
    struct buf v = {0};
    buf_add_u64(&v, incarnation);
    int rc = entry_log_meta_put(w->log, LOG_INCARNATION, buf_bytes(&v));
    buf_close(&v);
    return rc;
}

/* What waits behind a commit without space may be what makes some: entries that
 * the state has by now. Trimming them twice does no harm. In two steps, since
 * what one transaction frees is not for the next one, but for those after. */
static void make_room(struct log_writer *w)
{
    struct entry_log_batch cut = {.trim_to = w->trim_to};
    for (struct inbox_item *i = w->first; i != NULL; i = i->next) {
        uint64_t to = job_of(i)->write.trim_to;
        cut.trim_to = to > cut.trim_to ? to : cut.trim_to;
    }
    if (cut.trim_to > 0) {
        cut.trim_to--;
        (void)entry_log_commit(w->log, &cut); /* the next attempt will tell */
        cut.trim_to++;
        (void)entry_log_commit(w->log, &cut);
    }
}

/* False: the disk is full and the thread is to stop. */
static bool commit(struct log_writer *w, uint64_t incarnation)
{
    int wait_ms = RETRY_MIN_MS;
    for (bool waited = false;; waited = true) {
        uint64_t start_ms = clock_mono_ms();
        int rc = commit_once(w, incarnation);
        uint64_t took_ms = clock_mono_ms() - start_ms;
        if (took_ms > SLOW_COMMIT_MS) {
            log_warning("cluster",
                        "slow disk: a log commit took long duration_ms=%llu",
                        (unsigned long long)took_ms);
        }
        if (rc == 0) {
            if (waited) {
                atomic_store(&w->full, false);
                log_notice("cluster", "log commit succeeded again");
            }
            return true;
        }
        if (rc != ERR_NOSPACE) {
            fail(w, rc);
        }
        atomic_store(&w->full, true);
        if (!waited) {
            log_error("cluster",
                      "cannot write the log: no space left; this node "
                      "acknowledges no entries until space is freed");
        }
        if (w->stop) {
            return false;
        }
        do {
            (void)inbox_wait(w->in, wait_ms); /* jobs just queue up */
        } while (!w->stop && atomic_load(&w->yields));
        make_room(w);
        wait_ms =
            wait_ms * 2 > (int)RETRY_MAX_MS ? (int)RETRY_MAX_MS : wait_ms * 2;
    }
}

/* Moves as many writes as go together into the batch; returns the last one's
 * number. */
static uint64_t gather(struct log_writer *w)
{
    uint64_t op = 0;
    for (;;) {
        struct job *job = first_job(w);
        if (job == NULL || job->item.type != JOB_WRITE ||
            !log_batch_add(&w->batch, &job->write)) {
            return op;
        }
        assert(job->write.op > op);
        op = job->write.op;
        drop_first(w);
    }
}

static void note_trim(struct log_writer *w)
{
    struct entry_log_batch *c = &w->batch.commit;
    if (c->wipe) {
        w->trim_to = 0; /* was about the log before */
        return;
    }
    if (c->trim_to > w->trim_to) {
        w->trim_to = c->trim_to;
    }
    c->trim_to = 0;
}

/* The first job with all that go together with it; or, when there is none, what
 * is left to delete. */
static bool commit_first(struct log_writer *w)
{
    const struct job *job = first_job(w);
    uint64_t incarnation = job == NULL ? 0 : job->incarnation;
    uint64_t op = 0;
    if (incarnation != 0) {
        drop_first(w);
    } else {
        op = gather(w);
        note_trim(w);
    }
    if (!commit(w, incarnation)) {
        return false;
    }
    counter_add(COUNTER_LOG_COMMITS, 1);
    counter_add(COUNTER_LOG_BYTES, w->batch.bytes);
    log_batch_clear(&w->batch);
    if (op != 0 || incarnation != 0) {
        report(w, op, incarnation);
    }
    return true;
}

/* There are entries to delete, and the mover cannot do it. */
static bool must_trim(const struct log_writer *w)
{
    return !entry_log_can_move(w->log) && next_trim(w) != 0;
}

static void run(void *arg)
{
    struct log_writer *w = arg;
    while (!w->stop || w->first != NULL) {
        begin_move(w);
        bool busy = w->stop || w->first != NULL || must_trim(w);
        (void)inbox_wait(w->in, busy ? 0 : -1);
        busy = w->first != NULL || (!w->stop && must_trim(w));
        if (busy && !commit_first(w)) {
            break;
        }
    }
    await_move(w);
    begin_move(w); /* a slice of the trim after the last checkpoint */
    await_move(w);
    while (w->first != NULL) {
        drop_first(w);
    }
}

struct log_writer *log_writer_start(struct entry_log *log, struct inbox *done)
{
    struct log_writer *w = mem_zalloc(1, sizeof *w);
    w->log = log;
    w->done = done;
    w->last = &w->first;
    w->in = inbox_create(NULL, on_job, w);
    w->mover = log_mover_start(log, w->in);
    w->moved.type = JOB_MOVED;
    w->thread = thread_start("log", run, w);
    return w;
}

static void post(struct log_writer *w, enum job_type type,
                 const struct core_write *write, uint64_t incarnation)
{
    struct job *job = mem_zalloc(1, sizeof *job);
    job->item.type = (int)type;
    if (write != NULL) {
        job->write = *write;
    }
    job->incarnation = incarnation;
    job->version = w->version;
    if (w->unposted_first == NULL) {
        w->unposted_first = &job->item;
    } else {
        w->unposted_last->next = &job->item;
    }
    w->unposted_last = &job->item;
    if (type != JOB_WRITE) {
        log_writer_flush(w);
    }
}

void log_writer_flush(struct log_writer *w)
{
    if (w->unposted_first != NULL) {
        inbox_post_chain(w->in, w->unposted_first, w->unposted_last);
        w->unposted_first = NULL;
    }
}

void log_writer_write(struct log_writer *w, const struct core_write *write)
{
    assert(write->op != 0);
    post(w, JOB_WRITE, write, 0);
}

bool log_writer_full(const struct log_writer *w)
{
    return atomic_load_explicit(&w->full, memory_order_relaxed);
}

void log_writer_yield(struct log_writer *w, bool yields)
{
    atomic_store(&w->yields, yields);
}

void log_writer_incarnation(struct log_writer *w, uint64_t incarnation)
{
    assert(incarnation != 0);
    post(w, JOB_INCARNATION, NULL, incarnation);
}

void log_writer_level(struct log_writer *w, unsigned level)
{
    uint32_t version = level >= PAIR_LEVEL      ? ENTRY_LOG_PAIR_VERSION
                       : level >= JOURNAL_LEVEL ? ENTRY_LOG_JOURNAL_VERSION
                                                : 0;
    if (version > w->version) {
        w->version = version;
        post(w, JOB_UPGRADE, NULL, 0);
    }
}

void log_writer_rewrite_journals(struct log_writer *w)
{
    post(w, JOB_REWRITE, NULL, 0);
}

void log_writer_stop(struct log_writer *w)
{
    if (w == NULL) {
        return;
    }
    post(w, JOB_STOP, NULL, 0);
    thread_join(w->thread);
    log_mover_stop(w->mover);
    inbox_destroy(w->in);
    log_batch_close(&w->batch);
    mem_free(w);
}
