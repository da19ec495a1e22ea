#include "broker/state/machine/checkpoint.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/inbox.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "base/thread.h"
#include "broker/mqtt/levels.h"
#include "storage/flags.h"
#include "storage/repack.h"
#include "storage/snapshot.h"

#include <assert.h>
#include <stdio.h>

#define MODULE       "checkpoint"
#define SLICE_BYTES  (256u << 10) /* well below a millisecond */
#define RETRY_MS     1000u
#define RETRY_MAX_MS 30000u
#define ERROR_SIZE   512u
/* A lane loses its records in order, which frees whole pages. */
#define REPACKED_TABLES                                                        \
    (((UINT64_C(1) << ROW_TABLES) - 1) & ~(UINT64_C(1) << ROW_RECORD))

/* Messages both ways. */
enum job_type {
    JOB_WRITE,
    JOB_LOAD,
    JOB_STOP,
};

struct job {
    struct inbox_item item; /* type: enum job_type */
    /* JOB_WRITE: the frozen generation is the thread's until the answer */
    struct rows *rows;
    struct tables *tables; /* LOAD: the old ones; in the answer the new ones */
    struct buf meta;
    uint32_t format;
    int result;
    struct repack repack;
    uint64_t repack_pages;
    bool trims;
    /* JOB_LOAD */
    char *staging;
    struct env_options env;
    struct machine_options options;
    struct machine *machine;
    char error[ERROR_SIZE];
};

enum phase {
    PHASE_IDLE,
    PHASE_ENCODING, /* frozen; slices are encoded */
    PHASE_WRITING,  /* the thread has it */
    PHASE_FAILED,   /* it did not fit, and waits for space or for deletions */
    PHASE_LOADING,  /* the thread has everything */
    PHASE_DEAD,     /* loading failed */
};

/* What the checkpoint thread has. */
struct writer {
    struct inbox *jobs;
    struct inbox *answers;
    struct thread *thread;
    bool stop;
};

struct checkpoint {
    struct machine *machine;
    struct tables *tables;
    struct checkpoint_events events;
    enum phase phase;
    bool asked;
    bool full;          /* see checkpoint_full() */
    uint64_t pause_ms;  /* after the last write; 0 unless that has failed */
    uint64_t retry_ms;  /* time of the next attempt; 0: the next step sets it */
    uint64_t review_ms; /* earliest time of the next can_replace() */
    uint64_t reviewed_changes; /* rows_changes() at the last review */
    bool changed; /* something is dirty since changed_ms */
    uint64_t changed_ms;
    uint64_t dirty;      /* bytes, when the last slice was encoded */
    struct buf position; /* of the frozen generation */
    uint32_t format;     /* likewise */
    struct repack repack; /* as of the last write */
    uint64_t repack_pages;
    enum checkpoint_retries retries;
    struct writer writer;
};

static struct job *job_new(enum job_type type)
{
    struct job *job = mem_zalloc(1, sizeof *job);
    job->item.type = (int)type;
    return job;
}

static void job_free(struct job *job)
{
    buf_close(&job->meta);
    mem_free(job->staging);
    mem_free(job);
}

uint32_t checkpoint_format(const struct machine *m)
{
    uint32_t format = CHECKPOINT_FORMAT_MAX;
    while (checkpoint_format_level(format) > machine_level(m)) {
        format--;
    }
    return format;
}

uint32_t checkpoint_format_level(uint32_t format)
{
    static const uint32_t levels[CHECKPOINT_FORMAT_MAX + 1] = {
        [CHECKPOINT_FORMAT] = FIRST_LEVEL,
        [TABLE_FORMAT_WIDE] = WIDE_STATE_LEVEL,
        [5] = META_COPY_LEVEL,
        [6] = STATE_FORMAT_6_LEVEL,
        [7] = STATE_FORMAT_7_LEVEL,
        [8] = STATE_FORMAT_8_LEVEL,
        [9] = STATE_FORMAT_9_LEVEL,
        [10] = STATE_FORMAT_10_LEVEL,
        [11] = STATE_FORMAT_11_LEVEL};
    assert(format >= CHECKPOINT_FORMAT && format <= CHECKPOINT_FORMAT_MAX);
    return levels[format];
}

void checkpoint_meta_encode(struct buf *out, struct bytes position,
                            uint32_t format)
{
    buf_add_blob(out, position);
    buf_add_u32(out, format);
}

static void meta_put(struct buf *out, const struct checkpoint *c)
{
    checkpoint_meta_encode(out, buf_bytes(&c->position), c->format);
}

int checkpoint_meta(struct bytes meta, struct bytes *position)
{
    struct reader r = reader_of(meta);
    *position = reader_blob(&r);
    uint32_t format = reader_u32(&r);
    if (!reader_done(&r)) {
        return ERR_CORRUPT;
    }
    bool known = format >= CHECKPOINT_FORMAT && format <= CHECKPOINT_FORMAT_MAX;
    return known ? 0 : ERR_VERSION;
}

/* ---- the checkpoint thread: writing */

static void stop_on_error(struct tables *tables, int rc)
{
    if (rc == ERR_CORRUPT) {
        /* After a restart, the node then waits for a snapshot. */
        const char *path = env_path(tables_env(tables));
        (void)flag_store(path, FLAG_DAMAGED, true);
        fatal(MODULE, "cannot write the state: %s is damaged", path);
    }
    if (rc != 0) {
        fatal(MODULE, "cannot write the state: %s", error_text(rc));
    }
}

/* 0 or ERR_NOSPACE; any other failure leaves no disk to go on with. */
static int write_rows(struct rows *rows, struct tables *tables,
                      struct bytes meta, uint32_t format)
{
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(rows, &n);
    uint64_t start = clock_mono_ms();
    int rc = tables_upgrade(tables, format);
    rc = rc != 0 ? rc : tables_commit(tables, writes, n, meta);
    if (rc == ERR_NOSPACE) {
        return rc;
    }
    stop_on_error(tables, rc);
    uint64_t bytes = 0;
    size_t row_count = n;
    for (size_t i = 0; i < n; i++) {
        bytes += writes[i].value.len;
        row_count += writes[i].further;
    }
    counter_add(COUNTER_CHECKPOINTS, 1);
    counter_add(COUNTER_CHECKPOINT_ROWS, row_count);
    counter_add(COUNTER_CHECKPOINT_BYTES, bytes);
    log_debug(MODULE, "written rows=%zu bytes=%llu duration_ms=%llu", row_count,
              (unsigned long long)bytes,
              (unsigned long long)(clock_mono_ms() - start));
    return 0;
}

static void repack_after(struct job *job)
{
    size_t n = 0;
    const struct table_write *writes = rows_frozen_writes(job->rows, &n);
    for (size_t i = 0; i < n; i++) {
        job->repack.pending |= (uint64_t)writes[i].remove << writes[i].table;
    }
    job->repack.pending &= REPACKED_TABLES;
    if (job->repack_pages > 0) {
        int rc = repack_step(&job->repack, job->tables, job->repack_pages);
        stop_on_error(job->tables, rc == ERR_NOSPACE ? 0 : rc);
    }
}

static void run_write(struct job *job)
{
    job->result =
        write_rows(job->rows, job->tables, buf_bytes(&job->meta), job->format);
    if (job->result == 0) {
        repack_after(job);
    } else if (job->trims) {
        env_trim(tables_env(job->tables));
    }
}

/* ---- the checkpoint thread: loading */

/* On failure what was made so far is in the job, for the caller to drop. */
static int load_machine(struct job *job, struct tables_view *view)
{
    struct bytes position;
    int rc = checkpoint_meta(tables_view_meta(view), &position);
    if (rc != 0) {
        (void)snprintf(job->error, sizeof job->error,
                       "the snapshot's meta record: %s", error_text(rc));
        return rc;
    }
    job->machine = machine_create(&job->options);
    return machine_load(job->machine, view, job->error);
}

static int load_staged(struct job *job)
{
    tables_close(job->tables);
    job->tables = NULL;
    int rc = snapshot_swap(job->staging, job->env.path);
    if (rc != 0) {
        (void)snprintf(job->error, sizeof job->error,
                       "cannot move %s to %s: %s", job->staging, job->env.path,
                       error_text(rc));
        return rc;
    }
    rc = tables_open(&job->tables, &job->env, job->error);
    if (rc != 0) {
        job->tables = NULL;
        return rc;
    }
    struct tables_view *view = NULL;
    rc = tables_view_open(job->tables, &view);
    if (rc != 0) {
        (void)snprintf(job->error, sizeof job->error, "cannot read %s: %s",
                       job->env.path, error_text(rc));
        return rc;
    }
    rc = load_machine(job, view);
    tables_view_close(view);
    return rc;
}

static void run_load(struct job *job)
{
    job->result = load_staged(job);
    if (job->result != 0) {
        if (job->machine != NULL) {
            machine_destroy(job->machine);
        }
        if (job->tables != NULL) {
            tables_close(job->tables);
        }
        job->machine = NULL;
        job->tables = NULL;
    }
}

/* ---- the checkpoint thread: its loop */

static void on_job(void *ctx, struct inbox_item *item)
{
    struct writer *w = ctx;
    struct job *job = container_of(item, struct job, item);
    switch ((enum job_type)item->type) {
    case JOB_WRITE:
        run_write(job);
        break;
    case JOB_LOAD:
        run_load(job);
        break;
    case JOB_STOP:
        w->stop = true;
        job_free(job);
        return;
    }
    inbox_post(w->answers, &job->item);
}

static void writer_run(void *arg)
{
    struct writer *w = arg;
    while (!w->stop) {
        (void)inbox_wait(w->jobs, -1);
    }
}

/* ---- the cluster thread */

static void on_no_space(struct checkpoint *c)
{
    c->phase = PHASE_FAILED;
    c->full = true;
    c->pause_ms =
        c->pause_ms == 0 ? RETRY_MS : min_u64(2 * c->pause_ms, RETRY_MAX_MS);
    c->retry_ms = 0;
    log_error(MODULE,
              "no space to write the state (on the disk, or within "
              "storage_map_size); the Raft log grows meanwhile; retrying "
              "in %llu ms",
              (unsigned long long)c->pause_ms);
}

static void on_written(struct checkpoint *c, const struct job *job)
{
    /* While loading the old machine's checkpoints are nobody's business. */
    if (c->phase != PHASE_WRITING) {
        return;
    }
    if (job->result != 0) {
        on_no_space(c);
        return;
    }
    if (c->pause_ms > 0) {
        log_notice(MODULE, "disk space is available again: checkpoint written");
    }
    c->full = false;
    c->pause_ms = 0;
    rows_frozen_done(job->rows);
    c->repack = job->repack;
    c->phase = PHASE_IDLE;
    c->events.done(c->events.ctx, buf_bytes(&c->position));
}

static void on_loaded(struct checkpoint *c, const struct job *job)
{
    assert(c->phase == PHASE_LOADING);
    bool loaded = job->result == 0;
    c->machine = job->machine;
    c->tables = job->tables;
    c->phase = loaded ? PHASE_IDLE : PHASE_DEAD;
    c->changed = false;
    c->asked = false;
    c->events.loaded(c->events.ctx, job->machine, job->tables,
                     loaded ? NULL : job->error);
}

static void on_answer(void *ctx, struct inbox_item *item)
{
    struct checkpoint *c = ctx;
    struct job *job = container_of(item, struct job, item);
    if (item->type == JOB_WRITE) {
        on_written(c, job);
    } else {
        on_loaded(c, job);
    }
    job_free(job);
}

struct checkpoint *checkpoint_start(struct event_base *base, struct machine *m,
                                    struct tables *t,
                                    const struct checkpoint_events *events)
{
    struct checkpoint *c = mem_zalloc(1, sizeof *c);
    c->machine = m;
    c->tables = t;
    c->events = *events;
    c->repack.pending = REPACKED_TABLES;
    struct writer *w = &c->writer;
    w->answers = inbox_create(base, on_answer, c);
    w->jobs = inbox_create(NULL, on_job, w);
    w->thread = thread_start("checkpoint", writer_run, w);
    return c;
}

/* Ends the thread and takes its last answers. */
static void writer_stop(struct checkpoint *c)
{
    struct writer *w = &c->writer;
    if (w->thread == NULL) {
        return;
    }
    inbox_post(w->jobs, &job_new(JOB_STOP)->item);
    thread_join(w->thread);
    w->thread = NULL;
    while (inbox_drain(w->answers)) {
    }
}

void checkpoint_stop(struct checkpoint *c)
{
    if (c == NULL) {
        return;
    }
    writer_stop(c);
    inbox_destroy(c->writer.jobs);
    inbox_destroy(c->writer.answers);
    buf_close(&c->position);
    mem_free(c);
}

static bool is_due(struct checkpoint *c, uint64_t now_ms, uint64_t log_bytes)
{
    const struct rows *rows = machine_rows(c->machine);
    bool dirty = rows_dirty_count(rows) > 0;
    if (dirty && !c->changed) {
        c->changed_ms = now_ms;
    }
    c->changed = dirty;
    return c->asked || (c->repack_pages > 0 && repack_has_work(&c->repack)) ||
           log_bytes >= CHECKPOINT_LOG_BYTES ||
           rows_dirty_bytes(rows) >= CHECKPOINT_ROW_BYTES ||
           (dirty && now_ms - c->changed_ms >= CHECKPOINT_MS);
}

/* The state as it is right now is what will be written. */
static void freeze(struct checkpoint *c)
{
    if (c->phase == PHASE_FAILED) {
        rows_refreeze(machine_rows(c->machine));
    } else {
        bool frozen = rows_freeze(machine_rows(c->machine));
        assert(frozen);
    }
    c->format = checkpoint_format(c->machine);
    buf_clear(&c->position);
    c->events.position(c->events.ctx, &c->position);
    c->asked = false;
    c->changed = false;
    c->dirty = 0;
    c->phase = PHASE_ENCODING;
}

/* A long turn brings many new rows: twice as many frozen ones are encoded, so
 * that each generation is smaller than the one before. */
static size_t slice_of(struct checkpoint *c)
{
    uint64_t dirty = rows_dirty_bytes(machine_rows(c->machine));
    uint64_t more = dirty > c->dirty ? dirty - c->dirty : 0;
    c->dirty = dirty;
    return SLICE_BYTES + 2 * (size_t)more;
}

static void send_write(struct checkpoint *c)
{
    struct job *job = job_new(JOB_WRITE);
    job->rows = machine_rows(c->machine);
    job->tables = c->tables;
    job->format = c->format;
    job->repack = c->repack;
    job->repack_pages = c->repack_pages;
    job->trims = c->retries != CHECKPOINT_RETRIES_KEEP && c->full;
    meta_put(&job->meta, c);
    c->phase = PHASE_WRITING;
    inbox_post(c->writer.jobs, &job->item);
}

/* A write that does not fit may never fit, and no deletion reaches the disk
 * before it. So a later checkpoint replaces it if deletions make that smaller.
 */
static bool can_replace(struct checkpoint *c, uint64_t now_ms)
{
    const struct rows *rows = machine_rows(c->machine);
    if (now_ms < c->review_ms || rows_changes(rows) == c->reviewed_changes) {
        return false;
    }
    c->review_ms = now_ms + RETRY_MS;
    c->reviewed_changes = rows_changes(rows);
    return rows_refreeze_shrinks(rows);
}

static void continue_failed_write(struct checkpoint *c, uint64_t now_ms)
{
    if (c->full && c->retries == CHECKPOINT_RETRIES_PAUSED) {
        return;
    }
    if (c->retry_ms == 0) {
        c->retry_ms = now_ms + c->pause_ms;
    }
    if (can_replace(c, now_ms)) {
        freeze(c);
    } else if (!c->full || now_ms >= c->retry_ms) {
        send_write(c);
    }
}

bool checkpoint_step(struct checkpoint *c, uint64_t now_ms, uint64_t log_bytes,
                     bool hold)
{
    if (c->phase == PHASE_IDLE) {
        if (!is_due(c, now_ms, log_bytes) || hold) {
            return false;
        }
        freeze(c);
    } else if (c->phase == PHASE_FAILED) {
        continue_failed_write(c, now_ms);
    }
    if (c->phase != PHASE_ENCODING) {
        return false;
    }
    if (rows_encode_slice(machine_rows(c->machine), slice_of(c))) {
        return true;
    }
    send_write(c);
    return false;
}

bool checkpoint_full(const struct checkpoint *c)
{
    return c->full;
}

void checkpoint_retry(struct checkpoint *c)
{
    c->full = false;
}

void checkpoint_set_retries(struct checkpoint *c, enum checkpoint_retries how)
{
    c->retries = how;
}

void checkpoint_set_repack(struct checkpoint *c, uint64_t pages)
{
    c->repack_pages = pages;
}

void checkpoint_ask(struct checkpoint *c)
{
    c->asked = true;
}

/* Writes the frozen generation on this thread. */
static int write_now(struct checkpoint *c)
{
    struct rows *rows = machine_rows(c->machine);
    while (rows_encode_slice(rows, SIZE_MAX)) {
    }
    struct buf meta = {0};
    meta_put(&meta, c);
    int rc = write_rows(rows, c->tables, buf_bytes(&meta), c->format);
    buf_close(&meta);
    if (rc != 0) {
        log_error(MODULE, "no space for the last checkpoint: the next start "
                          "replays the raft log instead");
        return rc;
    }
    rows_frozen_done(rows);
    c->phase = PHASE_IDLE;
    c->events.done(c->events.ctx, buf_bytes(&c->position));
    return 0;
}

int checkpoint_final(struct checkpoint *c)
{
    bool replaced = c->phase == PHASE_LOADING || c->phase == PHASE_DEAD;
    writer_stop(c);
    if (replaced) {
        return ERR_CLOSED;
    }
    if (c->phase != PHASE_IDLE) {
        int rc = write_now(c);
        if (rc != 0) {
            return rc;
        }
    }
    freeze(c);
    return write_now(c);
}

void checkpoint_load_staged(struct checkpoint *c, const char *staging,
                            const struct env_options *state_env,
                            const struct machine_options *opt)
{
    assert(c->phase != PHASE_LOADING && c->phase != PHASE_DEAD);
    struct job *job = job_new(JOB_LOAD);
    job->staging = mem_strdup(staging);
    job->env = *state_env;
    job->options = *opt;
    job->tables = c->tables;
    c->tables = NULL;
    c->phase = PHASE_LOADING;
    c->full = false;
    c->pause_ms = 0;
    inbox_post(c->writer.jobs, &job->item);
}
