#include "broker/state/timeouts/timeout_names.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"
#include "broker/state/ground/digest.h"
#include "broker/state/ground/ended/ended_owners.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/purged_logins.h"
#include "broker/state/model/tenants.h"
#include "broker/state/timeouts/settlements.h"
#include "broker/state/timeouts/settler.h"

/* The bits of `settled_by` that stand for the key and the topic. The other 22
 * stand for the key and the payload. */
#define SETTLED_TOPIC_MASK ((UINT64_C(1) << 40) - 1)

/* The API login that no tenant limits. */
#define NEVER_LIMITED "user:admin"

static const struct delayed_owner unowned = {.api = true};

static struct timeout_name name_in(const struct command_publish *p,
                                   struct delayed_owner owner,
                                   struct bytes name)
{
    return (struct timeout_name){
        .owner = owner,
        .name = name,
        .has_mount = p->naming.has_mount,
        .mount = bytes_of(p->message.topic.p, p->naming.mount_len),
        .topic = p->message.topic};
}

struct timeout_name timeout_name_of(const struct command_publish *p)
{
    const struct delayed_view v = {.name = p->delayed_id,
                                   .client_id = p->client_id,
                                   .username = p->username,
                                   .listener = p->listener,
                                   .for_anonymous = p->client_id.len == 0};
    struct timeout_name n =
        name_in(p, delayed_owner_of(&v), delayed_short_name(v.name));
    n.reaches_unowned =
        v.client_id.len == 0 && v.username.len == 0 && n.name.len == v.name.len;
    n.by_administrator = v.client_id.len == 0 && !n.owner.api;
    /* GET and DELETE of a name have no topic. */
    if (v.client_id.len == 0 && v.listener.len == 0 &&
        p->message.payload.len == 0) {
        n.topic = (struct bytes){0};
    }
    return n;
}

struct timeout_name timeout_name_of_step(const struct command_publish *p)
{
    struct timeout_name n = name_in(
        p, (struct delayed_owner){p->step.api, p->step.owner}, p->step.cancel);
    n.reaches_unowned = p->step.api;
    return n;
}

/* ---- pending names */

static bool is_under(struct bytes topic, struct bytes mount)
{
    return topic.len >= mount.len &&
           bytes_equal(bytes_of(topic.p, mount.len), mount);
}

static struct bytes mount_of(const struct delayed_view *v)
{
    return bytes_of(v->message.topic.p, v->mount_len);
}

static bool is_within_reach(const void *ctx, const struct delayed_view *v)
{
    const struct timeout_name *n = ctx;
    if (!n->has_mount) {
        return n->topic.len == 0 || is_under(n->topic, mount_of(v));
    }
    return v->has_mount ? bytes_equal(mount_of(v), n->mount)
                        : is_under(v->message.topic, n->mount);
}

struct name_lookup {
    const struct machine *m;
    const struct timeout_name *name;
};

/* Was it set by an earlier holder of its owner's name: an MQTT user that has
 * been purged, or an API login that was not limited to its tenant's topics? */
static bool is_from_predecessor(const struct name_lookup *l,
                                const struct delayed_view *v)
{
    const struct timeout_name *n = l->name;
    const struct delayed_owner owner = delayed_owner_of(v);
    if (n->by_administrator || machine_level(l->m) < LOGIN_PURGE_LEVEL) {
        return false;
    }
    if (!owner.api) { /* its team can still cancel it */
        return delayed_owner_equal(owner, n->owner) &&
               purged_logins_cover(l->m, v);
    }
    const struct tenant *t = tenant_of(l->m, owner);
    if (t == NULL || t->topic_count == 0 ||
        bytes_equal_str(owner.name, NEVER_LIMITED)) {
        return false;
    }
    /* Only an administrator sends another topic for a limited login. */
    bool by_limited =
        !n->owner.api || n->topic.len == 0 || tenant_has_topic(t, n->topic);
    return by_limited && !tenant_has_topic(t, v->message.topic);
}

static bool is_meant(const void *ctx, const struct delayed_view *v)
{
    const struct name_lookup *l = ctx;
    return is_within_reach(l->name, v) && !is_from_predecessor(l, v);
}

bool timeout_name_find(const struct machine *m, const struct timeout_name *n,
                       struct delayed_view *out)
{
    const struct name_lookup lookup = {m, n};
    struct delayed_owner peers[TENANT_MEMBERS_MAX + 1];
    size_t count = tenant_peers(m, n->owner, peers);
    if (n->reaches_unowned) {
        peers[count++] = unowned;
    }
    for (size_t i = 0; i < count; i++) {
        if (delayed_find_owned(m->delayed, peers[i], n->name, is_meant, &lookup,
                               out)) {
            return true;
        }
    }
    return false;
}

/* ---- fingerprints */

uint64_t timeout_key_fingerprint(const struct message_parts *message)
{
    struct bytes key = step_key_of(message->properties);
    if (key.len == 0) {
        return 0;
    }
    uint64_t topic = hash_stable(0, message->topic.p, message->topic.len);
    return (hash_stable(topic, key.p, key.len) & ENDED_KEY_MASK) | 1;
}

static uint64_t fingerprint_at(const struct message_parts *message,
                               uint64_t due_ms)
{
    uint64_t key = timeout_key_fingerprint(message);
    return key == 0 ? 0 : (key ^ hash_u64(due_ms)) | 1;
}

uint64_t timeout_schedule_fingerprint(const struct command_publish *p)
{
    return p->delay_absolute ? fingerprint_at(&p->message, p->delay) : 0;
}

static uint64_t settlement_fingerprint(const struct machine *m,
                                       const struct command_publish *p)
{
    const struct message_parts *message = &p->message;
    struct bytes key = step_key_of(message->properties);
    if (key.len == 0) {
        return 0;
    }
    uint64_t content =
        p->payload_digest != 0 && machine_level(m) >= COMPARED_PAYLOAD_LEVEL
            ? p->payload_digest
            : step_payload_digest(key, message->payload);
    return (timeout_key_fingerprint(message) & SETTLED_TOPIC_MASK) |
           (content & ENDED_KEY_MASK & ~SETTLED_TOPIC_MASK);
}

/* ---- ends */

static struct name_digest digest_for(const struct machine *m,
                                     const struct timeout_name *n,
                                     struct delayed_owner owner)
{
    const struct pair digest = digest_of(owner, n->mount, n->name);
    uint32_t high = (uint32_t)digest.high;
    high += high == 0;
    return (struct name_digest){
        digest.low, machine_level(m) >= NAMES_ON_DISK_LEVEL ? high : 0};
}

static struct timeout_name name_of_view(const struct delayed_view *v)
{
    return (struct timeout_name){.owner = delayed_owner_of(v),
                                 .name = delayed_short_name(v->name),
                                 .mount = mount_of(v),
                                 .topic = v->message.topic};
}

void timeout_name_rows_to_read(const struct machine *m,
                               const struct timeout_name *n, struct buf *keys)
{
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    size_t count = tenant_peers(m, n->owner, peers);
    for (size_t i = 0; i < count; i++) {
        const struct name_digest digest = digest_for(m, n, peers[i]);
        if (ended_rows_to_read(m->ended, digest, keys)) {
            settlements_rows_to_read(m->ended, digest, keys);
        }
    }
}

void timeout_ending_rows_to_read(const struct machine *m,
                                 const struct delayed_view *v, struct buf *keys)
{
    if (v->name.len > 0) {
        const struct timeout_name n = name_of_view(v);
        timeout_name_rows_to_read(m, &n, keys);
    }
}

struct ended *timeout_ends(struct machine *m)
{
    return m->ended;
}

void timeout_name_prefetch(struct machine *m, const struct timeout_name *n)
{
    delayed_prefetch_name(m->delayed, n->owner, n->name);
    ended_prefetch(m->ended, digest_for(m, n, n->owner));
}

struct name_end timeout_name_end_and_owner(const struct machine *m,
                                           const struct timeout_name *n,
                                           uint64_t now_ms,
                                           struct delayed_owner *owner)
{
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    size_t count = tenant_peers(m, n->owner, peers);
    struct name_end end = {.state = TIMEOUT_UNKNOWN};
    for (size_t i = 0; i < count && end.state == TIMEOUT_UNKNOWN; i++) {
        end = ended_get(m->ended, digest_for(m, n, peers[i]), now_ms);
        *owner = peers[i];
    }
    return end;
}

struct name_end timeout_name_end(const struct machine *m,
                                 const struct timeout_name *n, uint64_t now_ms)
{
    struct delayed_owner owner;
    return timeout_name_end_and_owner(m, n, now_ms, &owner);
}

/* ---- other logins with the same name and topic */

struct rival_search {
    const struct machine *m;
    const struct timeout_name *name;
    uint32_t subject;
    bool found;
};

/* It is stored, and never 0. */
static uint32_t subject_of(const struct timeout_name *n)
{
    uint64_t hash = hash_stable(0, n->name.p, n->name.len);
    uint32_t subject = (uint32_t)hash_stable(hash, n->topic.p, n->topic.len);
    return subject + (subject == 0);
}

static bool try_rival(void *ctx, struct delayed_owner owner)
{
    struct rival_search *s = ctx;
    const struct machine *m = s->m;
    s->found =
        tenants_may_collide(m, s->name->owner, owner) &&
        ended_get(m->ended, digest_for(m, s->name, owner), m->at.stamp_ms)
                .subject == s->subject;
    return !s->found;
}

static bool is_settled_by_rival(const struct machine *m,
                                const struct timeout_name *n, uint32_t subject)
{
    struct rival_search s = {.m = m, .name = n, .subject = subject};
    ended_owners_of_subject(m->ended, subject, try_rival, &s);
    return s.found;
}

static bool is_pending_rival(const void *ctx, const struct delayed_view *v)
{
    const struct rival_search *s = ctx;
    const struct delayed_owner owner = delayed_owner_of(v);
    if (!is_within_reach(s->name, v)) {
        return false;
    }
    return delayed_owner_equal(owner, s->name->owner)
               ? is_from_predecessor(&(struct name_lookup){s->m, s->name}, v)
               : tenants_may_collide(s->m, s->name->owner, owner);
}

bool timeout_name_has_rival(const struct machine *m,
                            const struct timeout_name *n)
{
    const struct rival_search s = {.m = m, .name = n};
    return delayed_has_namesake(m->delayed, n->name, n->topic, is_pending_rival,
                                &s) ||
           is_settled_by_rival(m, n, subject_of(n));
}

/* One end is enough to refuse the others. So a fleet whose devices all settle
 * one name on one topic does not fill the index with equal entries. */
static uint32_t subject_to_store(const struct machine *m,
                                 const struct timeout_name *n)
{
    if (machine_level(m) < TIMEOUT_GUARDS_LEVEL) {
        return 0;
    }
    uint32_t subject = subject_of(n);
    return is_settled_by_rival(m, n, subject) ? 0 : subject;
}

/* ---- settlements */

struct settler_search {
    const struct machine *m;
    struct timeout_name name; /* with the last owner that was tried */
    uint64_t now_ms;
    bool found;
};

static bool try_settler(void *ctx, struct delayed_owner owner)
{
    struct settler_search *s = ctx;
    s->name.owner = owner;
    const struct name_digest digest = digest_for(s->m, &s->name, owner);
    s->found =
        ended_get(s->m->ended, digest, s->now_ms).state == TIMEOUT_SETTLED;
    return !s->found;
}

bool timeout_find_settler(const struct machine *m, struct bytes name,
                          uint64_t now_ms, struct delayed_owner *out)
{
    struct settler_search s = {.m = m,
                               .name = {.name = name, .mount = bytes_str("")},
                               .now_ms = now_ms};
    ended_recent_owners(m->ended, try_settler, &s);
    *out = s.name.owner;
    return s.found;
}

enum settlement timeout_settlement(const struct machine *m,
                                   const struct command_publish *p,
                                   uint64_t now_ms)
{
    const struct timeout_name n = timeout_name_of_step(p);
    uint64_t stored = timeout_name_end(m, &n, now_ms).settled_by;
    if (stored == 0) {
        return SETTLEMENT_OTHER;
    }
    uint64_t difference = stored ^ settlement_fingerprint(m, p);
    if ((difference & SETTLED_TOPIC_MASK) == 0) {
        return SETTLEMENT_SAME;
    }
    return (difference & ~SETTLED_TOPIC_MASK) == 0 ? SETTLEMENT_READDRESSED
                                                   : SETTLEMENT_OTHER;
}

bool timeout_settlement_repeats(const struct machine *m,
                                const struct command_publish *p,
                                uint64_t now_ms)
{
    if (machine_level(m) < REUSED_NAMES_LEVEL) {
        return false;
    }
    const struct timeout_name n = timeout_name_of_step(p);
    uint64_t fingerprint = settlement_fingerprint(m, p);
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    size_t count = tenant_peers(m, n.owner, peers);
    for (size_t i = 0; i < count; i++) {
        if (settlements_contain(m->ended, digest_for(m, &n, peers[i]),
                                fingerprint, now_ms)) {
            return true;
        }
    }
    return false;
}

static void replace_end(struct machine *m, struct delayed_owner owner,
                        struct name_digest digest, struct name_end end)
{
    if (machine_level(m) >= REUSED_NAMES_LEVEL) {
        settlements_preserve(m->ended, owner, digest, end, m->at.stamp_ms);
    }
    ended_put(m->ended, owner, digest, end, m->at.stamp_ms);
}

/* An earlier end under another member of the tenant is replaced too, because a
 * lookup may find that one first. */
static void put_end(struct machine *m, const struct timeout_name *n,
                    struct name_digest own_digest, struct name_end end)
{
    replace_end(m, n->owner, own_digest, end);
    struct delayed_owner peers[TENANT_MEMBERS_MAX];
    size_t count = tenant_peers(m, n->owner, peers);
    for (size_t i = 1; i < count; i++) {
        const struct name_digest digest = digest_for(m, n, peers[i]);
        if (ended_get(m->ended, digest, m->at.stamp_ms).state !=
            TIMEOUT_UNKNOWN) {
            replace_end(m, peers[i], digest, end);
        }
    }
}

void timeout_name_put_end(struct machine *m, const struct timeout_name *n,
                          struct name_end end)
{
    put_end(m, n, digest_for(m, n, n->owner), end);
}

struct timeout_ending timeout_ending_begin(const struct machine *m,
                                           const struct delayed_view *v)
{
    struct timeout_ending e = {0};
    if (v->name.len > 0 && machine_level(m) >= TIMEOUT_STATE_LEVEL) {
        e.message = v;
        e.name = name_of_view(v);
        e.digest = digest_for(m, &e.name, e.name.owner);
        ended_prefetch(m->ended, e.digest);
    }
    return e;
}

void timeout_ending_finish(struct machine *m, const struct timeout_ending *e,
                           enum timeout_state state,
                           const struct command_publish *by)
{
    const struct delayed_view *v = e->message;
    if (v == NULL) {
        return;
    }
    struct name_end end = {.state = state, .schedule = v->schedule};
    if (end.schedule == 0 && !v->has_mount) { /* it may be from level 3 */
        end.schedule = fingerprint_at(&v->message, v->due_ms);
    }
    bool by_step = by != NULL && state == TIMEOUT_SETTLED;
    end.settled_by = by_step ? settlement_fingerprint(m, by) : 0;
    end.subject = by_step ? subject_to_store(m, &e->name) : 0;
    put_end(m, &e->name, e->digest, end);
    /* The caller must find the end of a name that it reached elsewhere. */
    if (by != NULL && (by->naming.mount_len != v->mount_len ||
                       delayed_owner_equal(e->name.owner, unowned))) {
        const struct timeout_name n =
            by_step ? timeout_name_of_step(by) : timeout_name_of(by);
        timeout_name_put_end(m, &n, end);
    }
}

void timeout_name_record_end(struct machine *m, const struct delayed_view *v,
                             enum timeout_state state)
{
    const struct timeout_ending e = timeout_ending_begin(m, v);
    timeout_ending_finish(m, &e, state, NULL);
}

enum timeout_state timeout_name_missed(struct machine *m,
                                       const struct timeout_name *n,
                                       bool by_step)
{
    enum timeout_state state = timeout_name_end(m, n, m->at.stamp_ms).state;
    struct delayed_view v;
    /* Devices choose equal names, and may cancel them just in case. */
    if (state == TIMEOUT_UNKNOWN && machine_level(m) >= TIMEOUT_STATE_LEVEL &&
        delayed_find_unique(m->delayed, n->name, &v) &&
        is_within_reach(n, &v) &&
        !delayed_owner_equal(delayed_owner_of(&v), unowned) &&
        (by_step || n->owner.api || bytes_equal(n->topic, v.message.topic))) {
        tenants_note_mismatch(
            m, (struct tenant_mismatch){n->owner, delayed_owner_of(&v)});
    }
    return state;
}

/* `once` keeps an order from being opened again. A cron schedule has no such
 * outcome unless it was settled, or has run its course. */
static bool restarts_cron(const struct machine *m,
                          const struct command_publish *p,
                          enum timeout_state end)
{
    bool is_endless = p->times == 0 && p->until_ms == 0;
    return machine_level(m) >= REUSED_NAMES_LEVEL && p->cron.len > 0 &&
           (end == TIMEOUT_CANCELLED || (end == TIMEOUT_FIRED && is_endless));
}

/* A set's jobs have no keys, so only its name keeps a repeat from doubling
 * them. Without `once`, refuses_settled says that no reuse was asked for. */
static bool is_once(const struct command_publish *p)
{
    return p->naming.once ||
           (p->step.set.action == JOB_SET_OPEN && p->naming.refuses_settled);
}

bool timeout_schedule_is_duplicate(const struct machine *m,
                                   const struct command_publish *p,
                                   const struct delayed_view *pending,
                                   uint64_t now_ms)
{
    uint64_t fingerprint = timeout_schedule_fingerprint(p);
    if (pending != NULL) {
        /* It must not undo an extension, which has kept the fingerprint. */
        uint64_t date_ms =
            delayed_repeats(pending)
                ? p->delay
                : calendar_date(m->clock.calendar, pending->due_ms);
        return fingerprint != 0 && fingerprint == pending->schedule &&
               fingerprint != fingerprint_at(&pending->message, date_ms);
    }
    if (fingerprint == 0 && !is_once(p)) {
        return false;
    }
    const struct timeout_name n = timeout_name_of(p);
    const struct name_end end = timeout_name_end(m, &n, now_ms);
    return end.state != TIMEOUT_UNKNOWN && end.state != TIMEOUT_NONE &&
           !restarts_cron(m, p, end.state) &&
           (is_once(p) || name_end_has_schedule(end, fingerprint));
}

struct ended_usage timeout_names_usage(const struct machine *m, uint64_t now_ms)
{
    return ended_usage(m->ended, now_ms);
}
