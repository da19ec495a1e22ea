#include "base/os/descriptors.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <sys/resource.h>

#define RESERVE_DIVISOR 16u
#define RESERVE_MAX     32u

static pthread_mutex_t borrowing = PTHREAD_MUTEX_INITIALIZER;
static struct rlimit usual; /* guarded by `borrowing` */

/* getrlimit() fails only for invalid arguments. If setrlimit() fails, the limit
 * stays, and the open that needed it reports the error. */

void descriptors_set_limit(void)
{
    struct rlimit files = {0};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    rlim_t reserve = files.rlim_max / RESERVE_DIVISOR;
    files.rlim_cur =
        files.rlim_max - (reserve < RESERVE_MAX ? reserve : RESERVE_MAX);
    (void)setrlimit(RLIMIT_NOFILE, &files);
}

void descriptors_borrow_begin(void)
{
    int saved = errno;
    (void)pthread_mutex_lock(&borrowing);
    (void)getrlimit(RLIMIT_NOFILE, &usual);
    const struct rlimit lifted = {usual.rlim_max, usual.rlim_max};
    (void)setrlimit(RLIMIT_NOFILE, &lifted);
    errno = saved;
}

void descriptors_borrow_end(void)
{
    int saved = errno;
    struct rlimit files = {0};
    (void)getrlimit(RLIMIT_NOFILE, &files);
    /* A limit that the operator has set meanwhile with prlimit stays. */
    if (files.rlim_cur == usual.rlim_max && files.rlim_max == usual.rlim_max) {
        (void)setrlimit(RLIMIT_NOFILE, &usual);
    }
    (void)pthread_mutex_unlock(&borrowing);
    errno = saved;
}

int descriptors_open(const char *path, int flags)
{
    int fd = open(path, flags | O_CLOEXEC, 0600);
    if (fd < 0 && errno == EMFILE) {
        descriptors_borrow_begin();
        fd = open(path, flags | O_CLOEXEC, 0600);
        descriptors_borrow_end();
    }
    return fd;
}

int descriptors_eventfd(void)
{
    int fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (fd < 0 && errno == EMFILE) {
        descriptors_borrow_begin();
        fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        descriptors_borrow_end();
    }
    return fd;
}
