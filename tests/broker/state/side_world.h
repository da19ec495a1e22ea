/* queue_world.h at machine level 3, with operators' commands and a census of
 * where each job is. */
#ifndef TESTS_BROKER_STATE_SIDE_WORLD_H
#define TESTS_BROKER_STATE_SIDE_WORLD_H

#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"
#include "tests/broker/state/queue_world.h"

enum place { IN_HEAD, IN_MEMBER, IN_MAIN_LANE, IN_RETRY_LANE, IN_KEY_LANE };

static struct sighting {
    unsigned copies;
    enum place place;
    uint64_t job_id, message_id;
} census[JOBS_MAX];

static inline void side_world_open(void)
{
    world_open();
    f->at.level = 3;
    (void)fixture_setting(f, "queue_head_max", "");
}

static inline void set_limit(const char *name, const char *value)
{
    note_effects();
    cr_assert_not(fixture_setting(f, name, value).ignored);
}

static inline enum answer hold_all(unsigned job)
{
    return ANSWER_NONE;
}

static inline enum answer reject_all(unsigned job)
{
    return ANSWER_REJECT;
}

/* Advances the clock in one step. */
static inline void pass_ms(uint64_t ms)
{
    settle();
    f->at.stamp_ms += ms;
    for (unsigned n = 0; machine_next_expire(f->m[0]) <= f->at.stamp_ms; n++) {
        cr_assert_lt(n, 1000, "EXPIRE comes to an end");
        fixture_expire(f);
        settle();
    }
    settle();
}

/* The payload is the number, padded to `size` bytes. */
static inline struct machine_result publish_sized(unsigned number,
                                                  const char *topic,
                                                  unsigned size,
                                                  uint32_t expiry_s)
{
    char *payload = mem_printf("%-*u", (int)size, number);
    note_effects();
    struct machine_result result = PUBLISH(
        f, .topic = topic, .payload = payload, .qos = 1, .expiry_s = expiry_s);
    note_effects();
    mem_free(payload);
    return result;
}

static inline void publish_range(unsigned from, unsigned to, const char *topic,
                                 unsigned size)
{
    for (unsigned number = from; number <= to; number++) {
        cr_assert_eq(publish_sized(number, topic, size, 0).reason, 0);
    }
}

static inline struct machine_result operate(enum command_jobs_action action,
                                            uint64_t id)
{
    const struct command c = {.type = COMMAND_JOBS,
                              .jobs = {bytes_str(GROUP), action, id}};
    note_effects();
    struct machine_result result = fixture_apply(f, 1, &c);
    note_effects();
    return result;
}

static inline struct ticket_outcome outcome_of(const char *name,
                                               struct machine_result result)
{
    cr_assert_neq(result.ticket, 0);
    return ticket_outcome(f->m[0], bytes_str(name), result.ticket);
}

static inline unsigned number_in(struct bytes payload)
{
    char text[64];
    effect_text(text, payload);
    return (unsigned)strtoul(text, NULL, 10) % JOBS_MAX;
}

/* Consumer i answers the oldest job that it holds. False if it has none. */
static inline bool answer_oldest(size_t i, enum answer answer)
{
    while (react_once()) {
    }
    const struct consumer *c = &consumers[i];
    const struct group_member *m =
        groups_member_find(machine_groups(f->m[0]), the_group(), c->session);
    if (c->conn == 0 || m == NULL || list_empty(&m->entries)) {
        return false;
    }
    const struct group_entry *e =
        container_of(m->entries.next, struct group_entry, link);
    bool done = answer == ANSWER_ACK;
    jobs[number_in(message_payload(e->body->message))].acknowledged += done;
    if (m->durable) {
        (void)fixture_ack(f, c->node,
                          done ? COMMAND_ACK_DONE : COMMAND_ACK_REJECTED,
                          c->session, queue_handed_seq(f->m[0], e->row.key), 1);
    } else {
        (void)fixture_ack(f, c->node,
                          done ? COMMAND_ACK_GROUP : COMMAND_ACK_GROUP_REJECTED,
                          0, e->row.key, c->session);
    }
    note_effects();
    return true;
}

/* ---- the census */

static inline void sight(struct bytes payload, struct sighting sighting)
{
    struct sighting *s = &census[number_in(payload)];
    sighting.copies = s->copies + 1;
    *s = sighting;
}

static inline void sight_entry(void *ctx, const struct row *row)
{
    if (row->table == ROW_GROUP_ENTRY) {
        const struct group_entry *e =
            container_of(row, const struct group_entry, row);
        sight(
            message_payload(e->body->message),
            (struct sighting){.place = e->member != NULL ? IN_MEMBER : IN_HEAD,
                              .job_id = row->key,
                              .message_id = e->body->row.key});
    }
}

struct lane_census {
    const struct lane *lane;
    uint64_t count, bytes, due_ms;
};

static inline bool sight_record(void *ctx, const struct lane_item *item)
{
    struct lane_census *c = ctx;
    struct lane_job job;
    cr_assert(lane_job_decode(&job, c->lane, item->record.note));
    enum place place = c->lane->kind == LANE_GROUP ? IN_MAIN_LANE
                       : c->lane->side->has_key    ? IN_KEY_LANE
                                                   : IN_RETRY_LANE;
    if (place == IN_RETRY_LANE) {
        cr_assert_geq(job.due_ms, c->due_ms, "a retry lane is in due order");
        c->due_ms = job.due_ms;
    }
    sight(item->record.message.payload,
          (struct sighting){
              .place = place, .job_id = job.id, .message_id = item->record.id});
    c->count++;
    c->bytes += item->receipt.size;
    return true;
}

static inline void sight_lane(const struct lane *lane)
{
    struct lane_census c = {.lane = lane};
    for (uint32_t at = lane->front; at != lane->back;) {
        uint32_t covered = 0;
        struct lane_read *read = lane_read_begin(lane->lanes);
        lane_read_add(read,
                      &(struct lane_range){.lane = (uint32_t)lane->row.key,
                                           .from = at,
                                           .span = lane->back - at,
                                           .max_bytes = LANE_READ_BYTES});
        fixture_fetch(f, 1, read);
        cr_assert_eq(
            lane_read_walk(read, &read->ranges[0], sight_record, &c, &covered),
            0);
        lane_read_end(read);
        cr_assert_gt(covered, 0);
        at += covered;
    }
    cr_assert(c.count == lane->count && c.bytes == lane->bytes);
}

/* Fills `census` from the second machine, which reads its disk. */
static inline void take_census(void)
{
    memset(census, 0, sizeof census);
    struct groups *groups = machine_groups(f->m[1]);
    const struct group *g = groups_named(groups, bytes_str(GROUP));
    groups_rows(groups, sight_entry, NULL);
    for (const struct lane *l = NULL; (l = group_next_lane(g, l)) != NULL;) {
        sight_lane(l);
    }
}

static inline unsigned count_in(enum place place)
{
    unsigned count = 0;
    take_census();
    for (size_t i = 0; i < JOBS_MAX; i++) {
        count += census[i].copies > 0 && census[i].place == place;
    }
    return count;
}

/* The number of the n-th job in that place; there must be one. */
static inline unsigned job_in(enum place place, unsigned n)
{
    take_census();
    for (unsigned i = 0; i < JOBS_MAX; i++) {
        if (census[i].copies > 0 && census[i].place == place && n-- == 0) {
            return i;
        }
    }
    cr_assert_fail("no such job in place %d", place);
    return 0;
}

/* The node of consumer i reports that this job has timed out. */
static inline void time_out_job(size_t i, unsigned job)
{
    take_census();
    const struct consumer *c = &consumers[i];
    const struct group_entry *e =
        groups_entry(machine_groups(f->m[0]), census[job].job_id);
    struct command_report report = {.kind = REPORT_TIMED_OUT,
                                    .session = c->session,
                                    .conn = c->conn,
                                    .member = e->member->row.key,
                                    .number = e->number,
                                    .job = e->row.key};
    struct buf list = {0};
    command_report_put(&list, &report);
    note_effects();
    (void)fixture_apply(
        f, c->node,
        &(struct command){.type = COMMAND_ACK, .ack = {buf_bytes(&list), 1}});
    note_effects();
    buf_close(&list);
}

static inline uint64_t dropped_in_all(void)
{
    uint64_t count = 0;
    for (size_t i = 0; i < GROUP_DROPS; i++) {
        count += the_group()->counts.dropped[i];
    }
    return count;
}

#endif
