/* A shop may use the order's number as the key of both its time-out and its
 * payment. So the key of a named schedule is stored with a tag for that name,
 * which payments and that name's cancellations overlook. Other steps see it.
 *
 * One payment may cover several orders. So a payment's key has a tag too, and a
 * step that cancels another name overlooks it. */
#include "broker/state/timeouts/step_keys.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"
#include "broker/state/ground/digest.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/tenants.h"
#include "broker/state/timeouts/timeout_names.h"

enum { TAG_EXTENSION = 1, TAG_SCHEDULE = 2 };
/* An extension is also a schedule, which leaves this value of the two bits. */
enum { TAG_PAYMENT = 1, TAG_KIND_MASK = 3 };

static uint32_t tag_of(struct bytes name)
{
    name = delayed_short_name(name);
    return (uint32_t)hash_stable(0, name.p, name.len) << 2 | TAG_SCHEDULE;
}

static bool schedules(const struct command_publish *p)
{
    return p->delayed_id.len > 0 && p->message.payload.len > 0;
}

static bool extends(const struct command_publish *p)
{
    return schedules(p) &&
           bytes_equal(delayed_short_name(p->delayed_id), p->step.cancel);
}

/* By delayed-cancel or by an empty message; empty if there is none. */
static struct bytes cancelled_name(const struct command_publish *p)
{
    return p->step.cancel.len > 0 || schedules(p) ? p->step.cancel
                                                  : p->delayed_id;
}

bool step_ends_timeout(const struct command_publish *p)
{
    return cancelled_name(p).len > 0 && !extends(p);
}

static bool pays(const struct command_publish *p)
{
    return p->step.cancel.len > 0 && !extends(p);
}

static uint32_t payment_tag_of(struct bytes name)
{
    return (tag_of(name) & ~(uint32_t)TAG_KIND_MASK) | TAG_PAYMENT;
}

static bool is_payment_tag(const void *ctx, uint32_t tag)
{
    (void)ctx;
    return (tag & TAG_KIND_MASK) == TAG_PAYMENT;
}

/* For a key's second and later payments. All tags of a digest collide in the
 * index, so their number must not grow with the orders. */
static struct pair digest_with_name(struct pair digest, struct bytes name)
{
    return (struct pair){.high = hash_stable(digest.high, name.p, name.len) | 1,
                         .low = hash_stable(digest.low, name.p, name.len)};
}

struct pair step_key_digest(const struct machine *m,
                            const struct command_publish *p)
{
    struct pair digest = p->step.digest;
    if (machine_level(m) < TIMEOUT_STATE_LEVEL) {
        return digest;
    }
    if (pays(p)) {
        if (dedup_has_tagged(m->dedup, digest, 0, is_payment_tag, NULL)) {
            return digest_with_name(digest, p->step.cancel);
        }
        digest.low ^= payment_tag_of(p->step.cancel);
    } else if (schedules(p)) {
        digest.low ^= tag_of(p->delayed_id) | (extends(p) ? TAG_EXTENSION : 0U);
    }
    return digest;
}

void step_prefetch(struct machine *m, const struct command_publish *p)
{
    if (pays(p)) {
        const struct timeout_name name = timeout_name_of_step(p);
        const struct pair digest = digest_with_name(p->step.digest, name.name);
        timeout_name_prefetch(m, &name);
        dedup_prefetch(m->dedup, &digest, 1);
    }
}

static bool tag_counts(const void *ctx, uint32_t tag)
{
    const struct command_publish *p = ctx;
    struct bytes name = cancelled_name(p);
    if (is_payment_tag(NULL, tag)) {
        return name.len == 0 || tag == payment_tag_of(name);
    }
    if (pays(p) && (tag & TAG_SCHEDULE) != 0) {
        return false; /* its own earlier copy would have a payment's tag */
    }
    return name.len == 0 ||
           (extends(p) ? tag : tag & ~(uint32_t)TAG_EXTENSION) != tag_of(name);
}

/* Each key is stored under its own login, so it stays valid when tenants
 * change. */
static bool key_is_known(const struct machine *m,
                         const struct command_publish *p, uint64_t now_ms)
{
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    const struct delayed_owner owner = {p->step.api, p->step.owner};
    size_t count = p->step.has_owner ? tenant_peers(m, owner, peers) : 1;
    for (size_t i = 0; i < count; i++) {
        struct pair digest =
            i == 0 ? p->step.digest
                   : digest_of(peers[i], p->message.topic,
                               step_key_of(p->message.properties));
        if (dedup_has_tagged(m->dedup, digest, now_ms, tag_counts, p)) {
            return true;
        }
        if (pays(p) &&
            dedup_is_current(m->dedup, digest_with_name(digest, p->step.cancel),
                             now_ms)) {
            return true;
        }
    }
    return false;
}

bool step_is_duplicate(const struct machine *m, const struct command_publish *p,
                       const struct delayed_view *pending, uint64_t now_ms)
{
    if (!command_step_has_key(&p->step)) {
        return false;
    }
    if (machine_level(m) < TIMEOUT_STATE_LEVEL) {
        return dedup_is_current(m->dedup, p->step.digest, now_ms);
    }
    uint64_t at_ms = now_ms != 0 ? now_ms : m->at.stamp_ms;
    if (pays(p) && timeout_settlement_repeats(m, p, at_ms)) {
        return true;
    }
    bool known = key_is_known(m, p, now_ms);
    if (p->step.cancel.len == 0 || known == (pending == NULL)) {
        return known;
    }
    uint64_t key = timeout_key_fingerprint(&p->message);
    if (pending != NULL) { /* a schedule of level 3 left its key untagged */
        return key == 0 || extends(p) ||
               key != timeout_key_fingerprint(&pending->message);
    }
    return timeout_settlement(m, p, at_ms) == SETTLEMENT_SAME;
}
