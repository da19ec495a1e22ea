/* Plants bugs in apply. The linker's --wrap puts these functions between the
 * state machine and its handlers, in a copy of avocetd. */
#include "broker/state/commands/handlers.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"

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
