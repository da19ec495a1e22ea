#include "broker/ticket_store.h"

#include "base/clock.h"
#include "base/inbox.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "base/tls/ticket_keys.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define PATH_FORMAT "%s/ticket-keys"
#define TICK_MS     1000

struct ticket_store {
    char *path;
    struct ticket_keys *keys;
    struct thread *thread;
    struct inbox *inbox; /* receives only `stop` */
    struct inbox_item stop;
    uint64_t stored_version; /* UINT64_MAX: nothing was stored yet */
    bool stopping;
    bool failing; /* the last write failed, which was logged */
};

/* Overwrites the whole file in place, because a rename would leave expired keys
 * in freed blocks. The keys' names reveal a torn write. Returns 0 or an errno.
 */
static int overwrite(const char *path, int flags, const uint8_t *content)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | flags, 0600);
    if (fd < 0) {
        return errno;
    }
    errno = ENOSPC; /* the cause of a short write */
    bool ok = write(fd, content, TICKET_KEYS_ENCODED_MAX) ==
                  (ssize_t)TICKET_KEYS_ENCODED_MAX &&
              fdatasync(fd) == 0;
    int err = ok ? 0 : errno;
    (void)close(fd); /* the data is synced */
    return err;
}

static void save(struct ticket_store *s)
{
    uint64_t version = ticket_keys_version(s->keys);
    if (version == s->stored_version) {
        return;
    }
    uint8_t content[TICKET_KEYS_ENCODED_MAX] = {0};
    size_t size = ticket_keys_encode(s->keys, content);
    int err = overwrite(s->path, O_CREAT, content);
    explicit_bzero(content, size);
    if (err == 0) {
        s->stored_version = version;
    } else if (!s->failing) {
        log_warning("tls",
                    "cannot write %s: %s; until that succeeds, TLS session "
                    "tickets may not survive a restart, and expired keys stay "
                    "in the file",
                    s->path, strerror(err));
    }
    s->failing = err != 0;
}

static void load(struct ticket_store *s)
{
    uint8_t content[TICKET_KEYS_ENCODED_MAX];
    int fd = open(s->path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    ssize_t size = fd < 0 ? -1 : read(fd, content, sizeof content);
    const char *problem = NULL;
    if (size < 0) {
        problem = errno == ENOENT ? NULL : strerror(errno);
    } else if (ticket_keys_merge(s->keys, bytes_of(content, (size_t)size),
                                 clock_wall_ms() / 1000) != 0) {
        problem = "the file is damaged";
    }
    explicit_bzero(content, sizeof content);
    if (fd >= 0) {
        (void)close(fd); /* read only */
    }
    if (problem != NULL) {
        log_warning("tls",
                    "cannot read %s: %s; clients with older session tickets "
                    "may need a full handshake",
                    s->path, problem);
    }
}

static void on_stop(void *ctx, struct inbox_item *item)
{
    struct ticket_store *s = ctx;
    s->stopping = true;
}

static void thread_main(void *arg)
{
    struct ticket_store *s = arg;
    while (!s->stopping) {
        ticket_keys_rotate(s->keys, clock_wall_ms() / 1000);
        save(s);
        (void)inbox_wait(s->inbox, TICK_MS);
    }
    save(s);
}

struct ticket_store *ticket_store_start(const char *data_dir,
                                        struct ticket_keys *keys)
{
    struct ticket_store *s = mem_zalloc(1, sizeof *s);
    s->path = mem_printf(PATH_FORMAT, data_dir);
    s->keys = keys;
    s->stored_version = UINT64_MAX;
    s->inbox = inbox_create(NULL, on_stop, s);
    load(s);
    s->thread = thread_start("ticket-keys", thread_main, s);
    return s;
}

void ticket_store_stop(struct ticket_store *s)
{
    if (s == NULL) {
        return;
    }
    inbox_post(s->inbox, &s->stop);
    thread_join(s->thread);
    inbox_destroy(s->inbox);
    mem_free(s->path);
    mem_free(s);
}

void ticket_store_erase(const char *data_dir)
{
    const uint8_t zeros[TICKET_KEYS_ENCODED_MAX] = {0};
    char *path = mem_printf(PATH_FORMAT, data_dir);
    if (overwrite(path, 0, zeros) != ENOENT && unlink(path) != 0) {
        log_warning("tls", "cannot remove %s: %s; remove it by hand", path,
                    strerror(errno));
    }
    mem_free(path);
}
