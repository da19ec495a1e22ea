/* Reads time zones. It uses no session, so the calendar's tests link only this
 * file. */
#include "broker/session/delayed.h"

#include "base/io/file.h"
#include "broker/calendar/cron.h"
#include "broker/calendar/timezone.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#define ZONE_NAME_MAX 64u

/* Without dots, a name cannot leave the directory. */
static bool is_zone_name(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.p[i];
        if (c == 0 || c > 127 || !(isalnum(c) || strchr("/_+-", c) != NULL)) {
            return false;
        }
    }
    return name.len > 0 && name.len <= ZONE_NAME_MAX && name.p[0] != '/';
}

void delayed_read_zone(struct buf *tzif, struct bytes name)
{
    if (!is_zone_name(name)) {
        return;
    }
    const char *directory = getenv("TZDIR");
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/%.*s",
                   directory != NULL ? directory : "/usr/share/zoneinfo",
                   (int)name.len, (const char *)name.p);
    /* The parser refuses a file that is missing or incomplete. */
    (void)file_read(tzif, path, TIMEZONE_FILE_MAX);
}

const char *delayed_compile_cron(struct buf *out, struct bytes expression,
                                 struct bytes zone, uint64_t now_ms)
{
    struct buf tzif = {0};
    delayed_read_zone(&tzif, zone);
    const char *error =
        cron_compile(out, expression, zone, buf_bytes(&tzif), now_ms);
    buf_close(&tzif);
    return error;
}
