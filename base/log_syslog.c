#include "base/log_syslog.h"

#include <assert.h>
#include <syslog.h>

static_assert(LOG_FACILITY_DAEMON == LOG_DAEMON, "as in syslog.h");
static_assert(LOG_FACILITY_LOCAL(0) == LOG_LOCAL0, "as in syslog.h");
static_assert(LOG_FACILITY_LOCAL(7) == LOG_LOCAL7, "as in syslog.h");

static int priority_of(enum log_level level)
{
    switch (level) {
    case LOG_LEVEL_ERROR:
        return LOG_ERR;
    case LOG_LEVEL_WARNING:
        return LOG_WARNING;
    case LOG_LEVEL_NOTICE:
        return LOG_NOTICE;
    case LOG_LEVEL_INFO:
        return LOG_INFO;
    case LOG_LEVEL_DEBUG:
        break;
    }
    return LOG_DEBUG;
}

void log_syslog_open(int facility)
{
    openlog("avocetd", LOG_PID | LOG_NDELAY, facility);
}

void log_syslog_write(enum log_level level, const char *text)
{
    syslog(priority_of(level), "%s", text);
}
