#include "broker/state/commands/revoke.h"

#include "base/report/mistake.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/fire.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/purged_logins.h"
#include "broker/state/model/queue_access.h"
#include "broker/state/model/sessions.h"
#include "broker/state/model/settings_private.h"

/* A tombstone's name is this, then 'a' (API) or 'm' (MQTT), then the owner. */
#define PREFIX       "revoked/"
#define PREFIX_LEN   (sizeof PREFIX - 1)
#define PROPOSED_MAX 256U /* commands at a time */

struct tombstone {
    uint64_t id;          /* older messages have lower ids; 0: not found */
    uint64_t until_ms;    /* cluster time at which the grace period ends */
    struct bytes setting; /* of the account */
};

static void put_name(struct buf *out, struct delayed_owner owner)
{
    buf_add_str(out, PREFIX);
    buf_add_u8(out, owner.api ? 'a' : 'm');
    buf_add(out, owner.name.p, owner.name.len);
}

static struct tombstone decode(struct bytes value)
{
    struct reader r = reader_of(value);
    struct tombstone t = {.id = reader_u64(&r)};
    t.until_ms = reader_u64(&r);
    t.setting = reader_blob(&r);
    return reader_done(&r) ? t : (struct tombstone){0};
}

static struct tombstone find(const struct machine *m,
                             struct delayed_owner owner)
{
    struct buf name = {0};
    put_name(&name, owner);
    struct bytes value = machine_setting(m, buf_bytes(&name));
    buf_close(&name);
    return decode(value);
}

/* NULL removes it. */
static void store(struct machine *m, struct delayed_owner owner,
                  const struct tombstone *t)
{
    struct buf name = {0};
    struct buf value = {0};
    put_name(&name, owner);
    if (t != NULL) {
        buf_add_u64(&value, t->id);
        buf_add_u64(&value, t->until_ms);
        buf_add_blob(&value, t->setting);
    }
    if (t != NULL || settings_has(m, buf_bytes(&name))) {
        settings_store(
            m, &(struct command_setting){buf_bytes(&name), buf_bytes(&value)});
    }
    buf_close(&name);
    buf_close(&value);
}

bool revoke_covers(const struct machine *m, const struct delayed_view *v)
{
    return delayed_repeats(v) && v->id < find(m, delayed_owner_of(v)).id;
}

bool revoke_bars(const struct machine *m, const struct delayed_view *v)
{
    if (!delayed_repeats(v) ||
        (v->external_login && machine_level(m) >= LOGIN_PURGE_LEVEL)) {
        return false;
    }
    const struct tombstone t = find(m, delayed_owner_of(v));
    return m->at.stamp_ms < t.until_ms && !settings_has(m, t.setting);
}

bool revoke_spares_session(const struct machine *m, uint64_t session)
{
    const struct session *s = session_by_id(m, session);
    return s != NULL && s->external_login;
}

/* The next message that the tombstone covers; 0 if none is left. */
static uint64_t next_covered(const struct machine *m,
                             struct delayed_owner owner,
                             const struct tombstone *t)
{
    uint64_t id =
        delayed_owners_first_repeating(delayed_owners(m->delayed), owner);
    return id < t->id ? id : 0;
}

static void cancel_slice(struct machine *m, struct delayed_owner owner,
                         const struct tombstone *t)
{
    size_t bytes = 0;
    struct delayed_view v;
    for (uint32_t n = 0; n < MACHINE_FIRE_MAX && bytes < MACHINE_FIRE_BYTES &&
                         delayed_get(m->delayed, next_covered(m, owner, t), &v);
         n++) {
        bytes += machine_fire_cost(&v);
        machine_cancel_delayed(m, &v, "revoked", NULL);
    }
}

/* ---- the command */

void machine_do_revoke(struct machine *m, const struct command_revoke *command,
                       struct machine_result *result)
{
    const struct delayed_owner owner = {command->api, command->owner};
    if (command->setting.len > 0) {
        machine_do_setting(
            m, &(struct command_setting){.name = command->setting}, result);
        store(m, owner,
              &(struct tombstone){.id = machine_new_id(m),
                                  .until_ms = m->at.stamp_ms + REVOKE_GRACE_MS,
                                  .setting = command->setting});
    }
    const struct tombstone t = find(m, owner);
    if (m->opt.events->mistake != NULL && next_covered(m, owner, &t) != 0) {
        m->opt.events->mistake(m->opt.ctx, MISTAKE_SCHEDULES_CANCELLED,
                               owner.name);
    }
    cancel_slice(m, owner, &t);
    if (command->purges && machine_level(m) >= LOGIN_PURGE_LEVEL) {
        queue_access_forget(m, owner.name);
        purged_logins_add(m, owner.name);
    }
    if (m->at.stamp_ms >= t.until_ms && next_covered(m, owner, &t) == 0) {
        store(m, owner, NULL);
    }
}

struct proposing {
    const struct machine *m;
    uint64_t now_ms;
    struct buf *out;
    uint32_t count;
};

static bool propose_one(void *ctx, struct bytes name, struct bytes value)
{
    struct proposing *p = ctx;
    const struct delayed_owner owner = {
        .api = name.p[PREFIX_LEN] == 'a',
        .name = bytes_of(name.p + PREFIX_LEN + 1, name.len - PREFIX_LEN - 1)};
    const struct tombstone t = decode(value);
    bool has_messages = next_covered(p->m, owner, &t) != 0;
    if (has_messages || p->now_ms >= t.until_ms) {
        command_encode(p->out,
                       &(struct command){
                           .type = COMMAND_REVOKE,
                           .revoke = {.api = owner.api, .owner = owner.name}});
        p->count++;
    }
    return !has_messages && p->count < PROPOSED_MAX;
}

bool revoke_propose(const struct machine *m, uint64_t now_ms, struct buf *out)
{
    struct proposing p = {.m = m, .now_ms = now_ms, .out = out};
    machine_settings_list(m, bytes_str(PREFIX "a"), propose_one, &p);
    if (p.count == 0) {
        machine_settings_list(m, bytes_str(PREFIX "m"), propose_one, &p);
    }
    return p.count > 0;
}
