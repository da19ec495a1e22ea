#include "tests/bench/mqttload/util.h"

#include <stdarg.h>

void die(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    fprintf(stderr, "mqttload: ");
    vfprintf(stderr, fmt, ap);
    fprintf(stderr, "\n");
    va_end(ap);
    exit(1);
}

void *xalloc(size_t n)
{
    void *p = calloc(1, n ? n : 1);
    if (!p) die("out of memory");
    return p;
}

void *xgrow(void *p, size_t n)
{
    p = realloc(p, n);
    if (!p) die("out of memory");
    return p;
}

void sleep_ns(uint64_t ns)
{
    struct timespec ts = { (time_t)(ns / NSEC), (long)(ns % NSEC) };
    while (nanosleep(&ts, &ts) && errno == EINTR) { }
}
