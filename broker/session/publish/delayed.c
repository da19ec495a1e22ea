#include "broker/session/delayed.h"

#include "base/io/file.h"
#include "broker/calendar/cron.h"
#include "broker/calendar/timezone.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/state/ground/command.h"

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

bool delayed_parse(struct session *s, struct topic_publish *t,
                   const struct packet_publish *p)
{
    struct host_state *st = host_state(s->host);
    if (!schedule_take_properties(t, &p->properties)) {
        st->refusal = "a delayed-* user property is malformed, or conflicts "
                      "with another one or with the topic";
    } else if (t->cron.len > 0) {
        st->refusal = delayed_compile_cron(&st->cron, t->cron, t->timezone,
                                           host_date_ms(s->host));
    }
    if (st->refusal == NULL) {
        st->refusal = schedule_check_time(t, p->payload, host_date_ms(s->host));
    }
    if (st->refusal != NULL) { /* MQTT 3.x cannot tell the client */
        audit_refused(s, AUDIT_SCHEDULE_REFUSED, p->topic,
                      REASON_TOPIC_NAME_INVALID, st->refusal);
    }
    return st->refusal == NULL;
}

void delayed_describe(const struct session *s, const struct topic_publish *t,
                      struct command_publish *c)
{
    c->delay = t->delay;
    c->delay_absolute = t->absolute;
    c->delayed_id = t->id;
    c->naming.once = t->once;
    c->every_s = t->every_s;
    c->times = t->times;
    c->until_ms = t->until_ms;
    c->expiry_from_publish = s->host->limits.delayed_expiry_from_publish;
    c->client_id = session_client_id(s);
    c->username = session_username(s);
    c->listener = bytes_str(s->listener_name);
    c->external_login = rights_is_external_login(s);
    if (t->cron.len > 0) {
        c->cron = buf_bytes(&host_state(s->host)->cron);
    }
}
