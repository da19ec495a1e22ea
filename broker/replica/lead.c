#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/config/switch.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/replica/backlog.h"
#include "broker/replica/bridges.h"
#include "broker/replica/internal.h"
#include "broker/replica/pressure.h"
#include "broker/state/commands/revoke.h"
#include "broker/state/model/history.h"
#include "broker/state/stalls/stalls.h"

#include <assert.h>

#define REVOKES_INTERVAL_MS 1000u /* between two looks that find no work */

/* ---- rights: access decides, apply is told */
void replica_set_access(struct replica *r, struct access *access)
{
    struct access *old = r->access;
    r->access = access == NULL ? NULL : access_ref(access);
    if (old != NULL) {
        access_lead(old, false);
    }
    if (access != NULL) {
        access_serve(access, replica_publish, r);
        access_lead(access, cluster_is_leader(r->cluster));
    }
    access_unref(old);
    replica_bridges_reload(r->bridges);
}

struct access *replica_access(const struct replica *r)
{
    return r->access;
}

static bool allow(void *ctx, const struct machine_late *late)
{
    const struct replica *r = ctx;
    return r->access == NULL || access_allow_late(r->access, late);
}

/* NULL when nobody decides: then a million messages that are due are not a
 * million questions. */
struct machine_judge *replica_judge(struct replica *r,
                                    struct machine_judge *judge,
                                    uint32_t questions)
{
    *judge = (struct machine_judge){.allow = allow,
                                    .ctx = r,
                                    .left = questions,
                                    .only_denied = r->access == NULL ||
                                                   !access_decides(r->access)};
    return judge->only_denied ? NULL : judge;
}

bool replica_judge_open(struct replica *r, struct bytes command,
                        struct buf *out)
{
    struct machine_judge judge;
    struct reader reader = reader_of(command);
    struct command c;
    if (replica_judge(r, &judge, 1) == NULL || command_next(&reader, &c) != 1 ||
        c.type != COMMAND_OPEN) {
        return false;
    }
    struct buf list = {0};
    machine_judge_open(r->machine, &judge, &c.open, &list);
    command_encode(out, &c);
    buf_close(&list);
    return true;
}

/* ---- settings: limits that apply uses live in the state, where all nodes
 * agree on them */
static void keep_setting(struct replica *r, const char *name, char *value)
{
    r->settings = mem_grow(r->settings, &r->setting_cap, r->setting_count + 1,
                           sizeof(*r->settings));
    r->settings[r->setting_count++] =
        (struct replica_setting){.name = mem_strdup(name), .value = value};
}

/* 0 is as good as none. */
static void keep_limit(struct replica *r, const char *name, uint64_t value)
{
    char *text = value == 0 ? mem_strdup("")
                            : mem_printf("%llu", (unsigned long long)value);
    keep_setting(r, name, text);
}

void replica_settings_init(struct replica *r, const struct replica_options *opt)
{
    r->node_name = opt->node_name != NULL ? mem_strdup(opt->node_name) : NULL;
    r->on_config = opt->on_config;
    r->on_caught_up = opt->on_caught_up;
    r->on_config_ctx = opt->on_config_ctx;
    keep_limit(r, "retained_max", opt->retained_max);
    keep_limit(r, "retained_bytes_max", opt->retained_bytes_max);
    keep_limit(r, "delayed_max", opt->delayed_max);
    keep_limit(r, "shared_queue_max", opt->shared_queue_max);
    keep_limit(r, "clients_max", opt->clients_max);
    keep_limit(r, "queue_memory_max", opt->queue_memory_max);
    keep_limit(r, "queue_disk_max", opt->queue_disk_max);
    keep_limit(r, "backlog_bytes_max", opt->backlog_bytes_max);
    keep_limit(r, "queue_head_max", opt->queue_head_max);
    keep_limit(r, "dedup_max", opt->dedup_max);
    keep_limit(r, "dedup_window", opt->dedup_window_s);
    keep_limit(r, "ended_max", opt->ended_max);
    keep_limit(r, QUOTA_SHARE_SETTING, opt->tenant_share);
    keep_setting(r, HISTORY_SETTING,
                 mem_strdup(opt->no_delayed_history ? "false" : ""));
    if (opt->durable_queues != CONFIG_SWITCH_AUTO) {
        keep_setting(r, SHARE_DEFAULTS_SETTING,
                     mem_strdup(config_switch_name(opt->durable_queues)));
    }
    policy_file_set(&r->policies, opt->groups, opt->group_count);
}

struct policy_file *replica_policies(struct replica *r)
{
    return &r->policies;
}

void replica_config_changed(const struct replica *r, struct bytes name,
                            struct bytes value)
{
    const size_t prefix = sizeof CONFIG_SETTING - 1;
    if (r->on_config != NULL && name.len > prefix &&
        memcmp(name.p, CONFIG_SETTING, prefix) == 0) {
        r->on_config(r->on_config_ctx,
                     bytes_of(name.p + prefix, name.len - prefix), value);
    }
}

void replica_config_reset(const struct replica *r)
{
    if (r->on_config != NULL) {
        r->on_config(r->on_config_ctx, (struct bytes){0}, (struct bytes){0});
    }
}

void replica_settings_close(struct replica *r)
{
    for (size_t i = 0; i < r->setting_count; i++) {
        mem_free(r->settings[i].name);
        mem_free(r->settings[i].value);
    }
    mem_free(r->settings);
    policy_file_close(&r->policies);
    mem_free(r->node_name);
}

static void propose_setting(struct replica *r, const struct replica_setting *s)
{
    struct bytes name = bytes_str(s->name);
    struct bytes have = machine_setting(r->machine, name);
    const char *value = s->value[0] == '\0' ? "0" : s->value;
    if (bytes_equal_str(have, s->value) || bytes_equal_str(have, value)) {
        return;
    }
    if (have.len > 0 &&
        !bytes_equal_str(have, config_switch_name(CONFIG_SWITCH_AUTO))) {
        log_warning("config",
                    "%s is '%.*s' in the cluster and '%s' in this node's file: "
                    "the cluster's value applies",
                    s->name, (int)have.len, (const char *)have.p, s->value);
        return;
    }
    replica_propose_setting(r, s->name, s->value);
}

void replica_propose_setting(struct replica *r, const char *name,
                             const char *value)
{
    struct command c = {
        .type = COMMAND_SETTING,
        .setting = {.name = bytes_str(name), .value = bytes_str(value)}};
    struct buf out = {0};
    command_encode(&out, &c);
    replica_submit(r, buf_bytes(&out), NULL, NULL);
    buf_close(&out);
}

static void propose_settings(struct replica *r)
{
    if (r->settings_proposed) {
        return;
    }
    r->settings_proposed = true;
    for (size_t i = 0; i < r->setting_count; i++) {
        propose_setting(r, &r->settings[i]);
    }
}

/* ---- duties */
static uint64_t resume_ms(const struct replica *r, enum command_type type)
{
    return stall_resume_ms(r->machine, (struct stall_key){STALL_COMMAND, type});
}

/* Removes the commands that are backing off. Returns how many are left. */
static uint32_t drop_stalled(const struct replica *r, struct buf *batch)
{
    struct reader reader = reader_of(buf_bytes(batch));
    struct command c;
    uint32_t count = 0;
    batch->len = 0;
    for (const uint8_t *start = reader.p; command_next(&reader, &c) == 1;
         start = reader.p) {
        if (replica_now_ms(r) >= resume_ms(r, c.type)) {
            size_t length = (size_t)(reader.p - start);
            memmove(batch->data + batch->len, start, length);
            batch->len += length;
            count++;
        }
    }
    assert(reader_done(&reader));
    return count;
}

/* Proposes what `out` holds, if anything, and empties it. */
static void duty(struct replica *r, struct buf *out, unsigned *in_flight)
{
    uint32_t n = drop_stalled(r, out);
    if (n > 0) {
        ++*in_flight;
        replica_propose_part(r, REPLICA_PART_DUTY, buf_bytes(out), n, in_flight,
                             NULL);
    }
    buf_clear(out);
}

static void fire(struct replica *r, uint64_t now, struct machine_judge *judge,
                 struct buf *out)
{
    if (*cluster_paused(r->cluster) || now < resume_ms(r, COMMAND_FIRE) ||
        replica_holds_timeouts(r)) {
        return;
    }
    machine_hold_named_timeouts(r->machine, replica_holds_named_timeouts(r));
    if (r->fires_in_flight == 0) {
        (void)machine_propose_fire(r->machine, now, REPLICA_FIRE_MAX, judge,
                                   out);
    } else if (!r->alone &&
               cluster_refusal(r->cluster) != CLUSTER_REFUSES_DISK) {
        (void)machine_propose_next_fire(r->machine, now, r->fires_in_flight,
                                        judge, out);
    }
    duty(r, out, &r->fires_in_flight);
}

static void expire(struct replica *r, uint64_t now, struct machine_judge *judge,
                   struct buf *out)
{
    if (r->expires_in_flight == 0) {
        (void)machine_propose_expire(r->machine, now, REPLICA_FIRE_MAX, judge,
                                     out);
        duty(r, out, &r->expires_in_flight);
    }
}

static void work(struct replica *r, struct machine_judge *judge,
                 struct buf *out)
{
    if (r->works_in_flight == 0) {
        (void)machine_work(r->machine, judge, out);
        duty(r, out, &r->works_in_flight);
    }
}

static void continue_revokes(struct replica *r, uint64_t now, struct buf *out)
{
    if (r->revokes_in_flight > 0 || now < r->revokes_due_ms) {
        return;
    }
    if (!revoke_propose(r->machine, now, out)) {
        r->revokes_due_ms = now + REVOKES_INTERVAL_MS;
    }
    duty(r, out, &r->revokes_in_flight);
}

static uint64_t due_of(const struct replica *r, enum command_type type,
                       uint64_t work_ms)
{
    return work_ms > resume_ms(r, type) ? work_ms : resume_ms(r, type);
}

static void arm_timer(struct replica *r, uint64_t now_ms)
{
    uint64_t fires =
        replica_holds_timeouts(r)
            ? UINT64_MAX
            : due_of(r, COMMAND_FIRE, machine_next_fire(r->machine));
    if (fires <= now_ms && replica_holds_named_timeouts(r)) {
        fires = now_ms + MACHINE_HOLD_REVIEW_MS;
    }
    uint64_t expires =
        due_of(r, COMMAND_EXPIRE, machine_next_expire(r->machine));
    uint64_t due_ms = fires < expires ? fires : expires;
    uint64_t wait = due_ms <= now_ms ? 1 : due_ms - now_ms;
    bool holds =
        delayed_holds_count(delayed_holds(machine_delayed(r->machine))) > 0;
    uint64_t wait_max = holds ? MACHINE_HOLD_REVIEW_MS : 1000;
    wait = wait < wait_max ? wait : wait_max;
    struct timeval tv = clock_timeval(wait);
    event_add(r->timer, &tv);
}

bool replica_leads(const struct replica *r)
{
    return r->incarnation != 0 && !r->installing &&
           cluster_is_leader(r->cluster);
}

void replica_on_turn(struct replica *r, void (*fn)(void *ctx), void *ctx)
{
    r->on_turn = fn;
    r->on_turn_ctx = ctx;
}

void replica_lead(struct replica *r)
{
    if (!replica_leads(r)) {
        policy_file_follow(&r->policies);
        return;
    }
    uint64_t now = replica_now_ms(r);
    struct machine_judge room;
    struct machine_judge *judge = replica_judge(r, &room, REPLICA_QUESTIONS);
    struct buf out = {0};
    replica_clock_propose(r, now, &out);
    duty(r, &out, &r->clock.in_flight);
    fire(r, now, judge, &out);
    room.left = REPLICA_QUESTIONS; /* a burst of them must not delay wills */
    expire(r, now, judge, &out);
    propose_settings(r);
    policy_file_propose(&r->policies, r->machine, &out);
    duty(r, &out, &r->policies.in_flight);
    work(r, judge, &out);
    continue_revokes(r, now, &out);
    buf_close(&out);
    replica_fanouts_lead(r);
    replica_backlog_lead(r, now);
    arm_timer(r, now);
}
