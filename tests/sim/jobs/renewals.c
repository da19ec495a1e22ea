#include "tests/sim/jobs/renewals.h"

#include "base/units.h"
#include "broker/session/step.h"
#include "tests/sim/jobs/jobs.h"

#define TOPIC  "renewal"
#define CALLER "key:billing"
#define MONTHS 4U

void renewals_step(struct jobs *j)
{
    enum { CANCEL, SET, SET_AGAIN, PAY, KINDS = PAY + 3 };
    uint64_t kind = sim_below(j->sim, KINDS);
    const uint8_t name = (uint8_t)('a' + sim_below(j->sim, RENEWAL_NAMES));
    const uint8_t month = (uint8_t)('1' + sim_below(j->sim, MONTHS));
    struct command c = {
        .type = COMMAND_PUBLISH,
        .publish = {.expiry_s = UINT32_MAX,
                    .message = {.topic = bytes_str(TOPIC),
                                .payload = bytes_of(&month, kind != CANCEL),
                                .qos = 1}}};
    struct buf properties = {0};
    if (kind >= PAY) {
        const struct step step = {.key = bytes_of(&month, 1),
                                  .cancel = bytes_of(&name, 1)};
        step_put_forwarded(&properties, &step, (struct bytes){0},
                           (struct bytes){0});
        c.publish.message.properties = buf_bytes(&properties);
        step_describe(&c, &step,
                      (struct delayed_owner){true, bytes_str(CALLER)});
        /* A run is shorter than duplicate_window. A digest that no earlier
         * request had stands for an expired key. */
        c.publish.step.digest.high += 2 * ++j->shop.renewals.payments;
    } else {
        c.publish.delayed = true;
        c.publish.delay = UNITS_DAY_MS;
        c.publish.delayed_id = bytes_of(&name, 1);
        c.publish.listener = bytes_str(CALLER);
    }
    (void)jobs_submit(j, 1 + sim_below(j->sim, j->sim->opt.nodes), &c);
    buf_close(&properties);
}

static bool payment_is_right(struct renewal *r, uint8_t month,
                             const struct machine_result *result)
{
    if (month == r->paid[0] || month == r->paid[1]) {
        return result->duplicate &&
               result->timeout_state ==
                   (r->pending ? TIMEOUT_PENDING : TIMEOUT_NONE);
    }
    if (!r->pending) {
        return !result->duplicate && result->refusal == STEP_NOT_PENDING;
    }
    *r = (struct renewal){.paid = {month, r->paid[0]}};
    return !result->duplicate && result->reason < REASON_UNSPECIFIED;
}

bool renewals_check(struct renewals *all, const struct command *c,
                    const struct machine_result *result)
{
    const struct command_publish *p = &c->publish;
    if (!command_publishes(c) || !bytes_equal_str(p->message.topic, TOPIC)) {
        return false;
    }
    if (result->ignored) {
        return true;
    }
    uint8_t name = p->delayed ? p->delayed_id.p[0] : p->step.cancel.p[0];
    struct renewal *r = &all->names[name - 'a'];
    if (p->delayed) {
        r->pending = p->message.payload.len > 0;
    } else if (!payment_is_right(r, p->message.payload.p[0], result)) {
        sim_fail("renewals: payment %c of %c gets reason 0x%02x, state %u, "
                 "duplicate %d",
                 p->message.payload.p[0], name, result->reason,
                 result->timeout_state, result->duplicate);
    }
    return true;
}
