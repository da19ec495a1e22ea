#include "admin/http/archive/archive.h"

#include "admin/http/archive/file.h"
#include "admin/http/auth/audit.h"
#include "admin/http/auth/token_store.h"
#include "admin/http/monitoring/alarms.h"
#include "admin/http/monitoring/gaps.h"
#include "admin/http/monitoring/group_history.h"
#include "admin/http/monitoring/history.h"
#include "admin/http/monitoring/monitor.h"
#include "admin/http/monitoring/watch.h"
#include "base/clock.h"
#include "base/hash.h"
#include "base/inbox.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "storage/dir.h"

#include <errno.h>
#include <stdatomic.h>
#include <string.h>

#define PERIOD_MS  60000U
#define SPACING_MS 4000U /* between two writes that events cause */
#define MIB        ((size_t)1 << 20)
#define GAPS_BYTES (ARCHIVE_FILE_HEADER + GAPS_MAX * sizeof(uint32_t))

/* ---- what is stored */

static void save_charts(struct http *h, struct buf *out)
{
    monitor_encode(history_monitor(h->history), out);
}

static bool load_charts(struct http *h, struct bytes data)
{
    struct reader in = reader_of(data);
    return monitor_decode(history_monitor(h->history), &in) && reader_done(&in);
}

static void save_sums(struct http *h, struct buf *out)
{
    monitor_encode(history_cluster_monitor(h->history), out);
}

static bool load_sums(struct http *h, struct bytes data)
{
    struct reader in = reader_of(data);
    return monitor_decode(history_cluster_monitor(h->history), &in) &&
           reader_done(&in);
}

static void save_gaps(struct http *h, struct buf *out)
{
    gaps_encode(history_gaps(h->history), out);
}

static bool load_gaps(struct http *h, struct bytes data)
{
    return gaps_decode(history_gaps(h->history), data);
}

static uint64_t revision_of_gaps(const struct http *h)
{
    return history_gaps(h->history)->revision;
}

static void save_groups(struct http *h, struct buf *out)
{
    group_history_encode(h->group_history, out);
}

static bool load_groups(struct http *h, struct bytes data)
{
    return group_history_decode(h->group_history, data);
}

static void save_alarms(struct http *h, struct buf *out)
{
    alarms_encode(watch_alarms(h), clock_wall_ms(), out);
}

static bool load_alarms(struct http *h, struct bytes data)
{
    return alarms_decode(watch_alarms(h), data);
}

static uint64_t revision_of_alarms(const struct http *h)
{
    return alarms_revision(watch_alarms(h));
}

static void save_audit(struct http *h, struct buf *out)
{
    audit_encode(h->audit, out);
}

static bool load_audit(struct http *h, struct bytes data)
{
    return audit_decode(h->audit, data);
}

static uint64_t revision_of_audit(const struct http *h)
{
    return audit_revision(h->audit);
}

static const struct part {
    const char *name;
    size_t max_bytes; /* above what its rings can hold */
    void (*save)(struct http *h, struct buf *out);
    bool (*load)(struct http *h, struct bytes data);
    uint64_t (*revision)(const struct http *h); /* NULL: it has no events */
} parts[] = {
    {"charts", 1 * MIB, save_charts, load_charts, NULL},
    {"sums", 1 * MIB - GAPS_BYTES, save_sums, load_sums, NULL},
    {"gaps", GAPS_BYTES, save_gaps, load_gaps, revision_of_gaps},
    {"groups", 7 * MIB, save_groups, load_groups, NULL},
    {"alarms", 4 * MIB, save_alarms, load_alarms, revision_of_alarms},
    {"audit", 7 * MIB, save_audit, load_audit, revision_of_audit},
    {"logouts", 1 * MIB, token_store_encode, token_store_decode,
     token_store_revision},
};
#define PARTS (sizeof parts / sizeof *parts)

struct file {
    struct inbox_item item;
    const struct part *part;
    char *path;
    uint64_t saved_ms; /* boot time */
    uint64_t revision;
    struct buf last; /* filled by archive_stop(), and then the writer's */
    /* While it is set, the members below belong to the writer. */
    atomic_bool writing;
    struct buf contents;
    uint64_t digest; /* of the contents on disk */
    int error;       /* of the last write */
};

struct archive {
    struct http *http;
    char *directory;
    struct file files[PARTS];
    struct thread *writer;
    struct inbox *inbox;
    struct inbox_item stop;
    bool stopped; /* the writer's */
};

static uint64_t digest_of(const struct buf *contents)
{
    return contents->len == 0 ? 0 : hash_bytes(contents->data, contents->len);
}

/* ---- writing */

static void write_file(const struct archive *a, struct file *f)
{
    uint64_t digest = digest_of(&f->contents);
    if (digest != f->digest) {
        int error = dir_create(a->directory) != 0
                        ? errno
                        : archive_file_write(f->path, buf_bytes(&f->contents),
                                             f->part->max_bytes);
        if (error != 0 && error != f->error) {
            log_warning("admin",
                        "cannot write %s: %s; this monitoring history will not "
                        "survive a restart",
                        f->path, strerror(error));
        }
        f->digest = error == 0 ? digest : f->digest;
        f->error = error;
    }
    buf_close(&f->contents);
}

static void on_item(void *ctx, struct inbox_item *item)
{
    struct archive *a = ctx;
    if (item == &a->stop) {
        a->stopped = true;
        return;
    }
    struct file *f = container_of(item, struct file, item);
    write_file(a, f);
    atomic_store(&f->writing, false);
}

static void run_writer(void *arg)
{
    struct archive *a = arg;
    while (!a->stopped) {
        (void)inbox_wait(a->inbox, -1);
    }
    for (struct file *f = a->files; f < a->files + PARTS; f++) {
        f->contents = f->last;
        write_file(a, f);
    }
}

static uint64_t revision_of(const struct archive *a, const struct file *f)
{
    return f->part->revision != NULL ? f->part->revision(a->http) : 0;
}

void archive_tick(struct archive *a)
{
    uint64_t now_ms = clock_boot_ms();
    for (struct file *f = a->files; f < a->files + PARTS; f++) {
        uint64_t revision = revision_of(a, f);
        uint64_t wait_ms = revision != f->revision ? SPACING_MS : PERIOD_MS;
        if (now_ms - f->saved_ms >= wait_ms && !atomic_load(&f->writing)) {
            f->saved_ms = now_ms;
            f->revision = revision;
            f->part->save(a->http, &f->contents);
            atomic_store(&f->writing, true);
            inbox_post(a->inbox, &f->item);
        }
    }
}

/* ---- life cycle */

static void load_file(struct archive *a, struct file *f)
{
    struct buf contents = {0};
    int error = archive_file_read(f->path, f->part->max_bytes, &contents);
    if (error == 0 && !f->part->load(a->http, buf_bytes(&contents))) {
        error = EBADMSG;
    }
    if (error != 0 && error != ENOENT) {
        log_warning("admin",
                    "cannot read %s: %s; this monitoring history starts again",
                    f->path,
                    error == EBADMSG ? "it is damaged or has an unknown format"
                                     : strerror(error));
    }
    f->digest = digest_of(&contents);
    f->revision = revision_of(a, f);
    buf_close(&contents);
}

struct archive *archive_open(struct http *h)
{
    struct archive *a = mem_zalloc(1, sizeof *a);
    a->http = h;
    a->directory =
        mem_printf("%s/monitoring", broker_config(h->broker)->data_dir);
    for (size_t i = 0; i < PARTS; i++) {
        struct file *f = &a->files[i];
        f->part = &parts[i];
        f->path = mem_printf("%s/%s", a->directory, parts[i].name);
        f->saved_ms = clock_boot_ms();
        load_file(a, f);
    }
    a->inbox = inbox_create(NULL, on_item, a);
    a->writer = thread_start("archive", run_writer, a);
    return a;
}

void archive_stop(struct archive *a)
{
    for (struct file *f = a->files; f < a->files + PARTS; f++) {
        f->part->save(a->http, &f->last);
    }
    inbox_post(a->inbox, &a->stop);
}

void archive_close(struct archive *a)
{
    thread_join(a->writer);
    inbox_destroy(a->inbox);
    for (struct file *f = a->files; f < a->files + PARTS; f++) {
        mem_free(f->path);
    }
    mem_free(a->directory);
    mem_free(a);
}
