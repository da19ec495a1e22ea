/* The part of the log that goes to syslog(3). Apart from log.h, since syslog.h
 * has a LOG_MASK of its own.
 * Owner: any thread, but for log_syslog_open(). */
#ifndef BROKER_BASE_LOG_SYSLOG_H
#define BROKER_BASE_LOG_SYSLOG_H

#include "base/log.h"

/* The values of syslog.h. */
#define LOG_FACILITY_DAEMON   (3 << 3)
#define LOG_FACILITY_LOCAL(n) ((16 + (n)) << 3)

/* Lines go out under this facility from now on. */
void log_syslog_open(int facility);
/* One line, without a line feed. */
void log_syslog_write(enum log_level level, const char *text);

#endif
