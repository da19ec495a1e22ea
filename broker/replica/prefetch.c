#include "broker/replica/prefetch.h"

#include "base/clock.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "base/thread.h"
#include "broker/replica/prefetch_plan.h"
#include "broker/state/ground/command.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/machine/machine.h"
#include "broker/state/timeouts/timeout_names.h"
#include "cluster/cluster.h"

#include <stdatomic.h>
#include <sys/resource.h>

#define READERS       8u
#define JOB_IDS       4u
#define JOBS_AHEAD    1024u /* no later entry is looked at beyond these */
#define ENTRIES_AHEAD 256u
#define SLOW_READ_US  30u   /* a slower read may have gone to the disk */
#define COLD_MS       1000u /* the pool is used for so long after a disk read */
#define INLINE_BYTES  (1u << 20) /* for one entry; the pool reads the rest */
/* If so many rows of an entry were cached, apply reads the others itself. */
#define SAMPLE_IDS 16u
/* The pool costs more than a rare disk read. Its use ends early when so many
 * rows in a row were cached. */
#define WARM_IDS 1024u

struct fetch_job {
    struct inbox_item item;
    struct list link;
    uint64_t index; /* of the log entry that waits for it, or a call's ticket */
    enum row_table table;
    uint64_t ids[JOB_IDS];
    size_t count;
    bool read_disk;
};

struct pool_reader {
    struct prefetch *prefetch;
    struct thread *thread; /* NULL until its first job */
    struct inbox *jobs;
    struct inbox_item stop;
    bool stopped;
};

struct prefetch {
    struct cluster *cluster;
    struct tables *tables;
    struct delayed *delayed;
    const struct ended *ended;
    struct pool_reader readers[READERS];
    unsigned next_reader;
    struct inbox *results;
    _Atomic bool stopping;

    struct list for_entries; /* unfinished jobs, by index */
    struct list for_endings; /* of the next entry */
    struct list for_step;
    struct list for_calls; /* by ticket */
    uint64_t last_ticket;
    size_t job_count;
    struct prefetch_plan plan;
    uint64_t scanned; /* log index */
    /* The last scanned entry that ends messages, and the last one for whose
     * endings the rows have been requested. */
    uint64_t ends_index, endings_index;
    uint64_t step_ms;    /* cluster time of the step that waits; 0: none */
    struct buf step_ids; /* its messages, until their endings are planned */
    uint64_t cold_until_ms;
    size_t cached_ids;   /* that the pool has read since its last disk read */
    bool sampled;        /* apply may have read the disk since the last look */
    uint64_t name_reads; /* ended_reads(), at the last look */
    long disk_reads;     /* of the cluster thread, at the last look */
};

static long own_disk_reads(void)
{
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_majflt;
}

static void become_cold(struct prefetch *p)
{
    p->cold_until_ms = clock_mono_ms() + COLD_MS;
    p->cached_ids = 0;
}

/* ---- the pool */

/* Errors are left to apply, which reads the same rows. */
static void on_job(void *ctx, struct inbox_item *item)
{
    struct pool_reader *reader = ctx;
    if (item == &reader->stop) {
        reader->stopped = true;
        return;
    }
    struct prefetch *p = reader->prefetch;
    struct fetch_job *job = container_of(item, struct fetch_job, item);
    struct tables_view *view = NULL;
    long before = own_disk_reads();
    if (!atomic_load(&p->stopping) && tables_view_open(p->tables, &view) == 0) {
        for (size_t i = 0; i < job->count; i++) {
            struct bytes value;
            (void)tables_view_get(view, (uint8_t)job->table, job->ids[i],
                                  &value);
        }
        tables_view_close(view);
    }
    job->read_disk = own_disk_reads() != before;
    inbox_post(p->results, item);
}

static void run(void *arg)
{
    struct pool_reader *reader = arg;
    while (!reader->stopped) {
        (void)inbox_wait(reader->jobs, -1);
    }
}

static void submit(struct prefetch *p, struct fetch_job *job)
{
    struct pool_reader *reader = &p->readers[p->next_reader++ % READERS];
    if (reader->thread == NULL) {
        reader->thread = thread_try_start("prefetch", run, reader);
    }
    p->job_count++;
    /* Without a thread the job ends at once, and apply reads the rows. */
    inbox_post(reader->thread != NULL ? reader->jobs : p->results, &job->item);
}

static void on_result(void *ctx, struct inbox_item *item)
{
    struct prefetch *p = ctx;
    struct fetch_job *job = container_of(item, struct fetch_job, item);
    p->cached_ids += job->count;
    if (job->read_disk) {
        become_cold(p);
    } else if (p->cached_ids >= WARM_IDS) {
        p->cold_until_ms = 0;
    }
    p->job_count--;
    list_remove(&job->link);
    mem_free(job);
}

/* ---- reading */

static bool is_cold(struct prefetch *p)
{
    if (p->cold_until_ms != 0 && clock_mono_ms() >= p->cold_until_ms) {
        p->cold_until_ms = 0;
    }
    return p->cold_until_ms != 0;
}

static void notice_disk_reads(struct prefetch *p)
{
    long before = p->disk_reads;
    p->disk_reads = own_disk_reads();
    if (p->disk_reads != before) {
        become_cold(p);
    }
}

static size_t read_inline(struct prefetch *p, enum row_table table, uint64_t id)
{
    uint64_t began_us = clock_mono_us();
    size_t bytes = table == ROW_DELAYED ? delayed_preload(p->delayed, id)
                                        : ended_preload(p->ended, id);
    if (clock_mono_us() - began_us >= SLOW_READ_US) {
        notice_disk_reads(p);
    }
    return bytes;
}

static void fetch_table(struct prefetch *p, enum row_table table,
                        struct buf *keys, struct list *jobs, uint64_t index)
{
    struct reader ids = reader_of(buf_bytes(keys));
    struct fetch_job *job = NULL;
    uint64_t previous = 0;
    size_t bytes = 0;
    /* A job's reads follow each other, so a few rows go to different threads.
     */
    size_t job_ids =
        min_u64(keys->len / sizeof(uint64_t) / READERS + 1, JOB_IDS);
    while (reader_left(&ids) > 0) {
        uint64_t id = reader_u64(&ids);
        if (id == previous) {
            continue; /* names that ended together share a row */
        }
        previous = id;
        if (job == NULL && bytes < INLINE_BYTES && !is_cold(p)) {
            bytes += read_inline(p, table, id);
            continue;
        }
        if (job == NULL) {
            job = mem_alloc(sizeof *job);
            *job = (struct fetch_job){.index = index, .table = table};
            list_push_back(jobs, &job->link);
        }
        job->ids[job->count++] = id;
        if (job->count == job_ids) {
            submit(p, job);
            job = NULL;
        }
    }
    if (job != NULL) {
        submit(p, job);
    }
    buf_clear(keys);
}

/* Reads the planned rows, or appends jobs for them to `jobs`. */
static void fetch(struct prefetch *p, struct list *jobs, uint64_t index)
{
    fetch_table(p, ROW_DELAYED, &p->plan.delayed, jobs, index);
    fetch_table(p, ROW_ENDED, &p->plan.ended, jobs, index);
}

static bool is_done(const struct list *jobs, uint64_t index)
{
    return list_empty(jobs) ||
           container_of(jobs->next, const struct fetch_job, link)->index >
               index;
}

/* ---- log entries */

/* Reads that were not planned tell whether the cache is cold. */
static void review_reads(struct prefetch *p)
{
    if (p->sampled || p->name_reads != ended_reads(p->ended)) {
        notice_disk_reads(p);
    }
    p->sampled = false;
    p->name_reads = ended_reads(p->ended);
}

static void fetch_for(struct prefetch *p, struct reader *commands,
                      size_t ids_max, uint64_t index)
{
    bool with_ends = ids_max == SIZE_MAX && ended_any_on_disk(p->ended);
    struct command c;
    while (prefetch_plan_count(&p->plan) < ids_max &&
           command_next(commands, &c) == 1) {
        if (prefetch_plan_command(&p->plan, &c, with_ends) && with_ends) {
            p->ends_index = index;
        }
    }
    fetch(p, &p->for_entries, index);
}

static void scan_entry(struct prefetch *p, struct bytes payload, uint64_t index)
{
    review_reads(p);
    if (!is_cold(p) && p->job_count == 0 && ended_any_on_disk(p->ended)) {
        prefetch_plan_sample(&p->plan, payload, SAMPLE_IDS);
        fetch(p, &p->for_entries, index);
    }
    struct reader commands = reader_of(payload);
    if (!is_cold(p) && p->job_count == 0 && delayed_any_on_disk(p->delayed)) {
        fetch_for(p, &commands, SAMPLE_IDS, index);
        p->sampled = reader_left(&commands) > 0;
    }
    if (is_cold(p) || p->job_count > 0) {
        commands = reader_of(payload);
        fetch_for(p, &commands, SIZE_MAX, index);
    }
}

/* Only the state just before an entry says which messages it ends. */
static void scan_endings(struct prefetch *p, uint64_t index)
{
    struct bytes payload;
    if (index <= p->ends_index && index != p->endings_index &&
        cluster_peek(p->cluster, index, &payload, NULL)) {
        p->endings_index = index;
        prefetch_plan_endings(&p->plan, payload);
        fetch(p, &p->for_endings, index);
    }
}

/* Looks at the entries up to `last` that are in the log, committed or not. */
static void scan(struct prefetch *p, uint64_t last)
{
    uint64_t applied = cluster_applied(p->cluster);
    struct bytes payload;
    p->scanned = p->scanned > applied ? p->scanned : applied;
    while (p->scanned < last && p->job_count < JOBS_AHEAD &&
           (delayed_any_on_disk(p->delayed) || ended_any_on_disk(p->ended)) &&
           cluster_peek(p->cluster, p->scanned + 1, &payload, NULL)) {
        scan_entry(p, payload, ++p->scanned);
    }
}

/* ---- the interface */

struct prefetch *prefetch_start(struct cluster *cluster, struct tables *tables,
                                struct machine *machine)
{
    struct prefetch *p = mem_zalloc(1, sizeof *p);
    p->cluster = cluster;
    p->tables = tables;
    p->plan.machine = machine;
    p->ended = timeout_ends(machine);
    p->delayed = machine_delayed(machine);
    p->results = inbox_create(cluster_base(cluster), on_result, p);
    list_init(&p->for_entries);
    list_init(&p->for_endings);
    list_init(&p->for_step);
    list_init(&p->for_calls);
    for (size_t i = 0; i < READERS; i++) {
        p->readers[i].prefetch = p;
        p->readers[i].jobs = inbox_create(NULL, on_job, &p->readers[i]);
    }
    return p;
}

bool prefetch_is_ready(struct prefetch *p)
{
    uint64_t next = cluster_applied(p->cluster) + 1;
    scan(p, next);
    if (!is_done(&p->for_entries, next)) {
        return false;
    }
    scan_endings(p, next);
    return list_empty(&p->for_endings);
}

bool prefetch_name(struct prefetch *p, const struct timeout_name *name,
                   uint64_t *ticket)
{
    if (*ticket == 0) {
        *ticket = ++p->last_ticket;
        review_reads(p);
        prefetch_plan_name(&p->plan, name);
        fetch(p, &p->for_calls, *ticket);
    }
    return is_done(&p->for_calls, *ticket);
}

/* A name that is used again has an old row. Read it now, while only the step
 * waits, and not when the message fires. */
static void fetch_endings(struct prefetch *p, size_t stride)
{
    struct reader ids = reader_of(buf_bytes(&p->step_ids));
    for (size_t n = 0; reader_left(&ids) > 0; n++) {
        uint64_t id = reader_u64(&ids);
        if (n % stride == 0) {
            prefetch_plan_ending(&p->plan, id);
        }
    }
    fetch(p, &p->for_step, 0);
}

static void fetch_endings_of_step(struct prefetch *p)
{
    if (ended_any_on_disk(p->ended) && !is_cold(p)) {
        fetch_endings(p, PREFETCH_SAMPLE_STRIDE);
    }
    if (ended_any_on_disk(p->ended) && is_cold(p)) {
        fetch_endings(p, 1);
    }
    buf_clear(&p->step_ids);
}

bool prefetch_step(struct prefetch *p, uint64_t now_ms)
{
    if (is_cold(p)) {
        scan(p, cluster_applied(p->cluster) + ENTRIES_AHEAD);
    }
    bool waited = p->step_ms != 0;
    if (!waited) {
        p->step_ms = now_ms;
        delayed_approaching(p->delayed, now_ms + DELAYED_NEAR_MS, &p->step_ids);
        buf_add(&p->plan.delayed, p->step_ids.data, p->step_ids.len);
        fetch(p, &p->for_step, 0);
    }
    if (list_empty(&p->for_step) && p->step_ids.len > 0) {
        fetch_endings_of_step(p);
    }
    if (!list_empty(&p->for_step)) {
        return false;
    }
    bool more = delayed_step(p->delayed, p->step_ms, DELAYED_NEAR_MS);
    p->step_ms = 0;
    return more || waited;
}

void prefetch_stop(struct prefetch *p)
{
    if (p == NULL) {
        return;
    }
    atomic_store(&p->stopping, true);
    for (size_t i = 0; i < READERS; i++) {
        struct pool_reader *reader = &p->readers[i];
        if (reader->thread != NULL) {
            inbox_post(reader->jobs, &reader->stop);
            thread_join(reader->thread);
        }
        inbox_destroy(reader->jobs);
    }
    inbox_destroy(p->results);
    prefetch_plan_close(&p->plan);
    buf_close(&p->step_ids);
    mem_free(p);
}
