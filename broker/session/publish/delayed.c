#include "broker/session/delayed.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"
#include "broker/session/core/session_state.h"
#include "broker/state/ground/command.h"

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
    if (t->id.len > 0 && s->host->level >= TIMEOUT_GUARDS_LEVEL) {
        c->naming.refuses_settled = !t->once && !t->reuse;
        /* Without `once`, many devices may use one name and topic. */
        c->naming.refuses_rival = t->once;
    }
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
