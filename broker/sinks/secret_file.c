#include "broker/sinks/secret_file.h"

#include "base/clock.h"
#include "base/io/file.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/thread.h"
#include "broker/mqtt/topic.h"
#include "plugins/sinks/sink.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* Room for a line end, and for one more byte, which shows an excess. */
#define READ_MAX (SECRET_VALUE_MAX + 3)

struct content {
    char value[READ_MAX + 1];
    char problem[96]; /* empty: the value is usable */
};

/* Its thread frees it when it has no users. The lock guards all but `path`. */
struct secret_file {
    struct list link;
    char *path;
    pthread_cond_t wake;
    unsigned users;
    uint64_t begun, ended, wanted; /* numbers of reads */
    uint64_t begun_ms;             /* monotonic */
    struct content content;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct list files = {&files, &files};
static size_t file_count;
static char *files_directory;

void secret_files_set_directory(const char *directory)
{
    (void)pthread_mutex_lock(&lock);
    mem_free(files_directory);
    files_directory = directory != NULL ? mem_strdup(directory) : NULL;
    (void)pthread_mutex_unlock(&lock);
}

bool secret_name_valid(const char *name)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyz0123456789_-."
                                  "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
    if (strlen(name) > SECRET_NAME_MAX) {
        return false;
    }
    for (;; name++) {
        size_t size = strspn(name, allowed);
        if (size == 0 || name[0] == '.') {
            return false;
        }
        name += size;
        if (*name != '/') {
            return *name == '\0';
        }
    }
}

/* ---- a file's thread */

/* Returns NULL, or what is wrong. */
static const char *read_value(const char *path, char *value)
{
    struct stat status;
    if (stat(path, &status) == 0 && !S_ISREG(status.st_mode)) {
        return "it is not a regular file";
    }
    struct buf text = {.data = (uint8_t *)value, .cap = READ_MAX};
    int error = file_read(&text, path, READ_MAX - 1);
    if (error != 0 && error != EFBIG) {
        return strerror(error);
    }
    size_t size = text.len;
    while (size > 0 && (value[size - 1] == '\n' || value[size - 1] == '\r')) {
        size--;
    }
    value[size] = '\0';
    if (error == EFBIG || size > SECRET_VALUE_MAX) {
        return "it has more than 4096 bytes";
    }
    if (size == 0) {
        return "it is empty";
    }
    return strlen(value) == size && utf8_valid(bytes_of(value, size))
               ? NULL
               : "it is not UTF-8 text";
}

static void read_content(const char *path, struct content *out)
{
    const char *problem = read_value(path, out->value);
    (void)snprintf(out->problem, sizeof out->problem, "%s",
                   problem != NULL ? problem : "");
}

/* With the lock held. */
static void wait_for_next_read(struct secret_file *f)
{
    struct timespec until;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += SECRET_POLL_MS / 1000;
    while (f->users > 0 && f->wanted <= f->ended &&
           pthread_cond_timedwait(&f->wake, &lock, &until) == 0) {
    }
}

static void run(void *arg)
{
    struct secret_file *f = arg;
    struct content next;
    (void)pthread_mutex_lock(&lock);
    while (f->users > 0) {
        f->begun++;
        f->begun_ms = clock_mono_ms();
        (void)pthread_mutex_unlock(&lock);
        read_content(f->path, &next);
        (void)pthread_mutex_lock(&lock);
        f->content = next;
        f->ended++;
        wait_for_next_read(f);
    }
    list_remove(&f->link);
    file_count--;
    (void)pthread_mutex_unlock(&lock);
    explicit_bzero(&next, sizeof next);
    explicit_bzero(&f->content, sizeof f->content);
    (void)pthread_cond_destroy(&f->wake);
    mem_free(f->path);
    mem_free(f);
}

/* ---- watches */

/* With the lock held. Returns NULL if there are too many files or threads. */
static struct secret_file *find_or_start(const char *path)
{
    LIST_FOREACH_LINK (it, &files) {
        struct secret_file *f = container_of(it, struct secret_file, link);
        if (strcmp(f->path, path) == 0) {
            return f;
        }
    }
    if (file_count == SECRET_FILES_MAX) {
        return NULL;
    }
    struct secret_file *f = mem_zalloc(1, sizeof *f);
    pthread_condattr_t attributes;
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&f->wake, &attributes);
    (void)pthread_condattr_destroy(&attributes);
    f->path = mem_strdup(path);
    struct thread *thread = thread_try_start("sink-secret", run, f);
    if (thread == NULL) {
        (void)pthread_cond_destroy(&f->wake);
        mem_free(f->path);
        mem_free(f);
        return NULL;
    }
    thread_detach(thread);
    list_push_back(&files, &f->link);
    file_count++;
    return f;
}

/* With the lock held. */
static int open_locked(struct secret_watch *w, const char *name, char *error)
{
    if (files_directory == NULL) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "cannot read the secret file %s: this node's "
                       "configuration has no sink_secrets_dir",
                       name);
        return -1;
    }
    char *path = mem_printf("%s/%s", files_directory, name);
    struct secret_file *f = find_or_start(path);
    mem_free(path);
    if (f == NULL && file_count < SECRET_FILES_MAX) {
        (void)snprintf(error, SINK_ERROR_SIZE, THREAD_START_ERROR);
        return -1;
    }
    if (f == NULL) {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "cannot read the secret file %s: %u others are in use "
                       "or hang; check the file system of sink_secrets_dir",
                       name, SECRET_FILES_MAX);
        return -1;
    }
    f->users++;
    f->wanted = f->begun + 1;
    *w = (struct secret_watch){.file = f, .first_read = f->wanted};
    (void)pthread_cond_signal(&f->wake);
    return 0;
}

int secret_watch_open(struct secret_watch *w, const char *name, char *error)
{
    assert(w->file == NULL && secret_name_valid(name));
    (void)pthread_mutex_lock(&lock);
    int rc = open_locked(w, name, error);
    (void)pthread_mutex_unlock(&lock);
    return rc;
}

enum secret_state secret_watch_get(const struct secret_watch *w, char *value,
                                   char *error)
{
    const struct secret_file *f = w->file;
    enum secret_state state = SECRET_FAILED;
    (void)pthread_mutex_lock(&lock);
    bool hangs =
        f->begun > f->ended && clock_mono_ms() - f->begun_ms >= SECRET_HUNG_MS;
    if (!hangs && f->ended < w->first_read) {
        state = SECRET_PENDING;
    } else if (!hangs && f->content.problem[0] == '\0') {
        state = SECRET_READY;
        memcpy(value, f->content.value, strlen(f->content.value) + 1);
    } else {
        (void)snprintf(error, SINK_ERROR_SIZE,
                       "cannot read the secret file %.190s: %s", f->path,
                       hangs ? "the file system does not respond"
                             : f->content.problem);
    }
    (void)pthread_mutex_unlock(&lock);
    return state;
}

void secret_watch_close(struct secret_watch *w)
{
    if (w->file == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&lock);
    w->file->users--;
    (void)pthread_cond_signal(&w->file->wake);
    (void)pthread_mutex_unlock(&lock);
    w->file = NULL;
}
