#include "base/sched/locked_copy.h"

#include <pthread.h>
#include <string.h>

void locked_copy(void *to, const void *from, size_t size)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    (void)pthread_mutex_lock(&lock);
    memcpy(to, from, size);
    (void)pthread_mutex_unlock(&lock);
}
