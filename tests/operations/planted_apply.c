/* Plants bugs in apply. The linker's --wrap puts these functions between the
 * state machine and its handlers, in a copy of avocetd. */
#include "broker/state/commands/handlers.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/routing/deliver.h"
#include "broker/state/routing/route.h"

#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#define WRAP(name)                                                             \
    extern __typeof__(name) real_##name __asm__("__real_" #name);              \
    extern __typeof__(name) planted_##name __asm__("__wrap_" #name)

WRAP(machine_do_publish);
WRAP(machine_do_fire);
WRAP(machine_do_sink);
WRAP(lane_job_decode);
WRAP(machine_route);
WRAP(deliver_to_group);
WRAP(groups_add);

static void segfault(void)
{
    volatile char *page =
        mmap(NULL, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    *page = 1;
}

void planted_machine_do_publish(struct machine *m,
                                const struct command_publish *p,
                                struct machine_result *result)
{
    real_machine_do_publish(m, p, result);
    if (bytes_equal_str(p->message.payload, "planted segfault")) {
        segfault();
    }
    while (bytes_equal_str(p->message.payload, "planted hang")) {
        (void)pause();
    }
}

void planted_machine_do_fire(struct machine *m, const struct command_fire *f,
                             struct machine_result *result)
{
    struct delayed_view first = {0};
    (void)delayed_first(m->delayed, f->until_ms, &first);
    if (bytes_equal_str(first.message.payload, "planted abort")) {
        abort();
    }
    if (!bytes_equal_str(first.message.payload, "planted stall")) {
        real_machine_do_fire(m, f, result);
    }
}

/* No result of a sink has an effect. */
void planted_machine_do_sink(struct machine *m, const struct command_sink *c,
                             struct machine_result *result)
{
    result->ignored = true;
}

/* The stored jobs of the client "unusable" do not decode. */
bool planted_lane_job_decode(struct lane_job *out, const struct lane *lane,
                             struct bytes note)
{
    return real_lane_job_decode(out, lane, note) &&
           out->origin.publisher !=
               (uint32_t)machine_identity(bytes_str("unusable"));
}

/* ---- stored messages that crash the leader's own commands */

static void crash_at(const struct message *message, const char *payload)
{
    if (bytes_equal_str(message_parts_of(message).payload, payload)) {
        segfault();
    }
}

/* A will, or a delayed message. */
bool planted_machine_route(struct machine *m, struct message *msg, uint64_t id,
                           struct route_context context)
{
    crash_at(msg, "planted route");
    return real_machine_route(m, msg, id, context);
}

void planted_deliver_to_group(struct routing *r, struct group *g,
                              const struct group_origin *origin)
{
    if (fanouts_get(r->m->fanouts, r->id) != NULL) {
        crash_at(r->msg, "planted fan-out");
    }
    real_deliver_to_group(r, g, origin);
}

void planted_groups_add(struct groups *gs, struct group *g, uint64_t entry_id,
                        struct body *body, const struct group_origin *origin)
{
    crash_at(body->message, "planted refill");
    real_groups_add(gs, g, entry_id, body, origin);
}
