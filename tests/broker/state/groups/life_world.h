/* Queues with the default policy, whose workers come and go. */
#ifndef TESTS_BROKER_STATE_GROUPS_LIFE_WORLD_H
#define TESTS_BROKER_STATE_GROUPS_LIFE_WORLD_H

#include "broker/mqtt/share_defaults.h"
#include "tests/broker/state/queue_world.h"

#define OLD        "$queue/t/+"
#define NEW        "$queue/t/#"
#define OLD_POLICY "shared_group/" OLD
#define NEW_POLICY "shared_group/" NEW
#define HOUR       SHARE_DEFAULT_LINGER_S
#define WEEK       SHARE_QUEUE_LINGER_S

static inline void set(const char *name, const char *value)
{
    note_effects();
    cr_assert_not(fixture_setting(f, name, value).ignored);
}

static inline void open_at(uint32_t level)
{
    world_open();
    f->at.level = level;
    set(SHARE_DEFAULTS_SETTING, "true");
}

static inline struct group *find(const char *subscription)
{
    return groups_named(machine_groups(f->m[0]), bytes_str(subscription));
}

static inline void work_on(size_t i, const char *subscription, uint8_t qos,
                           uint32_t expiry_s)
{
    struct consumer *c = &consumers[i];
    const char name[] = {'w', (char)('0' + i), '\0'};
    note_effects();
    c->node = 1;
    c->conn = ++last_conn;
    c->session = OPEN(f, .node = 1, .conn = c->conn, .client = name,
                      .expiry_s = expiry_s);
    (void)SUBSCRIBE(f, .node = 1, .conn = c->conn, .session = c->session,
                    .filter = subscription, .qos = qos);
    note_effects();
}

static inline void visit(const char *subscription)
{
    work_on(3, subscription, 1, 0);
    leave(3);
}

/* Also restarts the second machine. */
static inline void skip_seconds(unsigned seconds)
{
    fixture_check(f);
    f->at.stamp_ms += (seconds - 1) * UINT64_C(1000);
    pass_seconds(1);
}

static inline enum answer hang(unsigned job)
{
    return ANSWER_NONE;
}

static inline enum answer reject(unsigned job)
{
    return ANSWER_REJECT;
}

#endif
