#include "admin/http/monitoring/checks/bridges.h"

void bridges_check(struct bridge_checks *c, struct findings *out)
{
    if (counter_rose(&c->discards,
                     plugin_counter("plugin_bridge_messages_discarded"),
                     alarm_kinds[ALARM_DROPS].lasts_ms)) {
        struct finding *f = findings_add(
            out, ALARM_DROPS, bytes_str("bridge"),
            "a bridge has discarded messages that it could not forward");
        finding_advise(f, "the log names the bridge, the topic and the cause");
    }
    /* This counter rises each second, but a name lookup can pause it. */
    if (counter_rose(&c->stalls,
                     plugin_counter("plugin_bridge_stalled_seconds"),
                     alarm_kinds[ALARM_BRIDGE_STALLED].lasts_ms)) {
        struct finding *f =
            findings_add(out, ALARM_BRIDGE_STALLED, NO_SUBJECT,
                         "a bridge has been disconnected, or unable to forward "
                         "its oldest message, for a minute");
        finding_advise(
            f, "the log names the bridge and the message; check the remote "
               "broker, make room at a full destination, or set "
               "bridge_max_packet_size if that message ends each connection");
    }
}
