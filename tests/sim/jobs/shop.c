#include "tests/sim/jobs/shop.h"

#include "broker/mqtt/levels.h"
#include "broker/session/step.h"
#include "broker/state/model/tenants.h"
#include "tests/sim/jobs/jobs.h"

#include <stdio.h>
#include <stdlib.h>

#define TOPIC   "shop"
#define SETTING TENANT_SETTING "shop"

static struct delayed_owner service(uint64_t number)
{
    return (struct delayed_owner){
        true, bytes_str(number == 0 ? "key:orders" : "key:payments")};
}

static void declare(struct jobs *j)
{
    struct buf value = {0};
    tenant_encode(&value,
                  &(struct tenant){.shared_names = true,
                                   .member_count = 2,
                                   .members = {service(0), service(1)}});
    (void)jobs_submit(
        j, 1,
        &(struct command){.type = COMMAND_SETTING,
                          .setting = {bytes_str(SETTING), buf_bytes(&value)}});
    buf_close(&value);
}

#define STRANGER "key:support"

/* Some requests for a paid order lack `once`, or come from another login. A
 * payment that precedes an upgrade does not stop another login. */
static void add_guards(const struct jobs *j, unsigned order,
                       struct command_publish *p)
{
    if (j->scenario.trouble == TROUBLE_UPGRADE ||
        machine_level(j->reference) < TIMEOUT_GUARDS_LEVEL) {
        return;
    }
    bool is_paid = j->shop.orders[order].end == TIMEOUT_SETTLED;
    p->naming.refuses_rival = true;
    if (is_paid && j->shop.ticks % 3 == 0) {
        p->naming.once = false;
        p->naming.refuses_settled = true;
    } else if (is_paid && j->shop.ticks % 3 == 1) {
        p->listener = bytes_str(STRANGER);
    }
}

/* A keyed schedule has the same key and topic as the first payment. */
static void request(struct jobs *j, unsigned order)
{
    enum { SET, SET_KEYED, PAY, PAY_AGAIN, CANCEL, KINDS };
    uint64_t kind = sim_below(j->sim, KINDS);
    const char *payload = kind == CANCEL ? "" : kind == PAY_AGAIN ? "b" : "a";
    char name[16];
    char key[32];
    (void)snprintf(name, sizeof name, "%u", order);
    (void)snprintf(key, sizeof key, "%s%s", name, payload);
    struct command c = {.type = COMMAND_PUBLISH,
                        .publish = {.expiry_s = UINT32_MAX,
                                    .message = {.topic = bytes_str(TOPIC),
                                                .payload = bytes_str(payload),
                                                .qos = 1}}};
    const struct delayed_owner caller = service(sim_below(j->sim, 2));
    struct step step = {.key = bytes_str(key)};
    if (kind == PAY || kind == PAY_AGAIN) {
        step.cancel = bytes_str(name);
    } else {
        c.publish.delayed = true;
        c.publish.delay = 1 + sim_below(j->sim, 3000);
        c.publish.delayed_id = bytes_str(name);
        c.publish.listener = caller.name;
        c.publish.naming.once = true;
    }
    if (kind == SET) {
        add_guards(j, order, &c.publish);
    }
    struct buf properties = {0};
    if (kind != SET && kind != CANCEL) {
        step_put_forwarded(&properties, &step, (struct bytes){0},
                           (struct bytes){0});
        c.publish.message.properties = buf_bytes(&properties);
        step_describe(&c, &step, caller);
    }
    (void)jobs_submit(j, 1 + sim_below(j->sim, j->sim->opt.nodes), &c);
    buf_close(&properties);
}

void shop_step(struct jobs *j)
{
    if (!j->shop.declared) {
        declare(j);
        return;
    }
    uint32_t open = 1 + j->shop.ticks++ / 4;
    for (unsigned n = 0; n < 3; n++) {
        request(j, (unsigned)sim_below(j->sim, open) % SHOP_ORDERS);
    }
    renewals_step(j);
}

/* ---- the oracle */

static bool is_pending(const struct shop_order *o)
{
    return o->scheduled && o->end == TIMEOUT_NONE;
}

static bool schedule_is_right(const struct shop *shop, struct shop_order *o,
                              const struct command_publish *p,
                              const struct machine_result *result)
{
    if (p->naming.refuses_settled) {
        return result->refusal == STEP_NAME_SETTLED;
    }
    if (bytes_equal_str(p->listener, STRANGER)) {
        return result->refusal == STEP_NAME_OF_RIVAL;
    }
    if (result->duplicate) {
        uint8_t state = result->timeout_state; /* none below its level */
        bool state_is_right = state == TIMEOUT_NONE || state == o->end ||
                              (is_pending(o) && (state == TIMEOUT_SCHEDULED ||
                                                 state == TIMEOUT_FIRED));
        return o->scheduled && state_is_right &&
               (!is_pending(o) || command_step_has_key(&p->step) ||
                shop->fires > o->fires_before);
    }
    o->scheduled = true;
    o->fires_before = shop->fires;
    return o->end == TIMEOUT_NONE && result->reason == 0;
}

/* `payment` is 0 for a plain cancellation. */
static bool ending_is_right(const struct shop *shop, struct shop_order *o,
                            uint8_t payment,
                            const struct machine_result *result)
{
    bool repeats = payment != 0 && payment == o->payment;
    if (repeats || result->duplicate) {
        return repeats && result->duplicate;
    }
    if (result->refusal == STEP_EMPTY_TIMEOUT) {
        return !o->scheduled;
    }
    if (!is_pending(o)) {
        return !result->routed && result->timeout_state ==
                                      (o->scheduled ? o->end : TIMEOUT_UNKNOWN);
    }
    if (result->timeout_state == TIMEOUT_FIRED) {
        o->end = TIMEOUT_FIRED;
        return !result->routed && shop->fires > o->fires_before;
    }
    o->end = payment != 0 ? TIMEOUT_SETTLED : TIMEOUT_CANCELLED;
    o->payment = payment;
    return result->timeout_state == TIMEOUT_NONE && result->reason < 0x80;
}

bool shop_check(struct shop *shop, const struct command *c,
                const struct machine_result *result)
{
    const struct command_publish *p = &c->publish;
    shop->fires += c->type == COMMAND_FIRE;
    shop->declared |= c->type == COMMAND_SETTING && !result->ignored &&
                      bytes_equal_str(c->setting.name, SETTING);
    if (!command_publishes(c) || !bytes_equal_str(p->message.topic, TOPIC)) {
        return renewals_check(&shop->renewals, c, result);
    }
    char name[16] = "";
    (void)bytes_put((uint8_t *)name,
                    p->delayed ? p->delayed_id : p->step.cancel);
    struct shop_order *o = &shop->orders[strtoul(name, NULL, 10)];
    uint8_t payment = p->delayed ? 0 : p->message.payload.p[0];
    bool right =
        result->ignored || (p->delayed && p->message.payload.len > 0
                                ? schedule_is_right(shop, o, p, result)
                                : ending_is_right(shop, o, payment, result));
    if (!right) {
        sim_fail("shop: order %s with end %d gets reason 0x%02x, state %u, "
                 "duplicate %d",
                 name, (int)o->end, result->reason, result->timeout_state,
                 result->duplicate);
    }
    return true;
}
