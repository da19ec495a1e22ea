#include "plugins/sinks/http/schedule.h"

#include "base/mem.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

#define NONE SIZE_MAX

enum state { WAITING, SENT, FINISHED };

/* One for each message of the batch. */
struct slot {
    enum state state;
    size_t predecessor; /* must arrive before this one; or NONE */
    size_t successor;   /* the next message with its key; or 0 */
    size_t first;       /* SENT: the first message of its request */
    size_t next;        /* SENT: the next message of its request, or NONE */
    /* Messages can share a request if these two are equal. */
    unsigned half;
    uint8_t target[HTTP_TARGET_SIZE];
};

struct http_schedule {
    const struct http_settings *settings;
    const struct sink_batch *batch;
    struct sink_result *result;
    bool is_test;
    size_t first_waiting; /* no message before this one waits */
    unsigned halves;      /* the last number that a half has got */
    struct slot *slots;
    size_t slot_cap;
};

struct http_schedule *http_schedule_create(const struct http_settings *settings)
{
    struct http_schedule *schedule = mem_zalloc(1, sizeof *schedule);
    schedule->settings = settings;
    return schedule;
}

void http_schedule_destroy(struct http_schedule *schedule)
{
    if (schedule != NULL) {
        mem_free(schedule->slots);
        mem_free(schedule);
    }
}

/* Its predecessor may be unfinished, so its successor now waits for that. */
static void reject(struct http_schedule *schedule, size_t index,
                   const char *cause)
{
    struct slot *slot = &schedule->slots[index];
    sink_result_reject(schedule->result, index, cause);
    slot->state = FINISHED;
    if (slot->successor != 0) {
        schedule->slots[slot->successor].predecessor = slot->predecessor;
    }
}

static void link_predecessors(struct http_schedule *schedule)
{
    size_t next[SINK_BATCH_MAX];
    sink_batch_link_topics(schedule->batch, next);
    for (size_t i = 0; i < schedule->batch->count; i++) {
        schedule->slots[i].successor = next[i];
        if (next[i] != 0) {
            schedule->slots[next[i]].predecessor = i;
        }
    }
}

static void find_targets(struct http_schedule *schedule)
{
    for (size_t i = 0; i < schedule->batch->count; i++) {
        struct sink_values values;
        sink_values_init(&values, schedule->batch, i);
        http_request_target(schedule->slots[i].target, schedule->settings,
                            &values);
        sink_values_close(&values);
    }
}

void http_schedule_begin(struct http_schedule *schedule,
                         const struct sink_batch *batch,
                         struct sink_result *result, bool is_test)
{
    schedule->batch = batch;
    schedule->result = result;
    schedule->is_test = is_test;
    schedule->first_waiting = 0;
    schedule->halves = 0;
    schedule->slots = mem_grow(schedule->slots, &schedule->slot_cap,
                               batch->count, sizeof *schedule->slots);
    for (size_t i = 0; i < batch->count; i++) {
        schedule->slots[i] = (struct slot){.predecessor = NONE};
    }
    if (batch->ordered) {
        link_predecessors(schedule);
    }
    if (schedule->settings->request_messages_max > 1 &&
        schedule->settings->target_varies) {
        find_targets(schedule);
    }
}

/* ---- composing a request */

/* Can the message go into the request that starts with `first` (or NONE)? */
static bool is_ready(const struct http_schedule *schedule, size_t index,
                     size_t first)
{
    const struct slot *slot = &schedule->slots[index];
    if (slot->state != WAITING || slot->predecessor == NONE) {
        return slot->state == WAITING;
    }
    const struct slot *before = &schedule->slots[slot->predecessor];
    return before->state == FINISHED ||
           (before->state == SENT && before->first == first);
}

static bool can_share(const struct slot *a, const struct slot *b)
{
    return a->half == b->half &&
           memcmp(a->target, b->target, sizeof a->target) == 0;
}

static void mark_sent(struct slot *slot, size_t first)
{
    slot->state = SENT;
    slot->first = first;
    slot->next = NONE;
}

/* Returns false if it rejects the message. */
static bool start_request(struct http_schedule *schedule,
                          struct http_request *request, size_t index)
{
    char error[SINK_ERROR_SIZE];
    struct sink_values values;
    sink_values_init(&values, schedule->batch, index);
    int status = http_request_init(request, schedule->settings, &values,
                                   schedule->is_test, error);
    sink_values_close(&values);
    if (status != 0) {
        http_request_close(request);
        reject(schedule, index, error);
        return false;
    }
    request->first = index;
    mark_sent(&schedule->slots[index], index);
    return true;
}

static void fill_request(struct http_schedule *schedule,
                         struct http_request *request)
{
    const struct http_settings *settings = schedule->settings;
    struct slot *last = &schedule->slots[request->first];
    enum http_addition addition = HTTP_ADDED;
    for (size_t i = request->first + 1;
         i < schedule->batch->count && addition != HTTP_FULL &&
         request->count < settings->request_messages_max;
         i++) {
        struct slot *slot = &schedule->slots[i];
        if (!is_ready(schedule, i, request->first) || !can_share(slot, last)) {
            continue;
        }
        char error[SINK_ERROR_SIZE];
        struct sink_values values;
        sink_values_init(&values, schedule->batch, i);
        addition = http_request_add(request, settings, &values, error);
        sink_values_close(&values);
        if (addition == HTTP_UNFIT) {
            reject(schedule, i, error);
        } else if (addition == HTTP_ADDED) {
            mark_sent(slot, request->first);
            last->next = i;
            last = slot;
        }
    }
}

/* Returns the first message that can start a request, or NONE. */
static size_t find_ready(struct http_schedule *schedule)
{
    size_t count = schedule->batch->count;
    while (schedule->first_waiting < count &&
           schedule->slots[schedule->first_waiting].state != WAITING) {
        schedule->first_waiting++;
    }
    for (size_t i = schedule->first_waiting; i < count; i++) {
        if (is_ready(schedule, i, NONE)) {
            return i;
        }
    }
    return NONE;
}

bool http_schedule_has_next(struct http_schedule *schedule)
{
    return find_ready(schedule) != NONE;
}

bool http_schedule_next(struct http_schedule *schedule,
                        struct http_request *request, bool alone,
                        uint64_t now_s)
{
    for (size_t i = find_ready(schedule); i != NONE; i = find_ready(schedule)) {
        if (start_request(schedule, request, i)) {
            if (!alone) {
                fill_request(schedule, request);
            }
            http_request_finish(request, schedule->settings, now_s);
            return true;
        }
    }
    return false;
}

bool http_schedule_has_one_topic(const struct http_schedule *schedule,
                                 const struct http_request *request)
{
    struct bytes key = sink_batch_order_key(schedule->batch, request->first);
    for (size_t i = request->first; i != NONE; i = schedule->slots[i].next) {
        if (!bytes_equal(key, sink_batch_order_key(schedule->batch, i))) {
            return false;
        }
    }
    return true;
}

/* ---- its result */

void http_schedule_deliver(struct http_schedule *schedule,
                           const struct http_request *request)
{
    for (size_t i = request->first; i != NONE; i = schedule->slots[i].next) {
        assert(schedule->slots[i].state == SENT);
        schedule->slots[i].state = FINISHED;
        schedule->result->outcomes[i] = SINK_DELIVERED;
    }
}

void http_schedule_reject(struct http_schedule *schedule,
                          const struct http_request *request, const char *cause)
{
    for (size_t i = request->first; i != NONE; i = schedule->slots[i].next) {
        reject(schedule, i, cause);
    }
}

void http_schedule_split(struct http_schedule *schedule,
                         const struct http_request *request)
{
    assert(request->count > 1);
    size_t position = 0;
    for (size_t i = request->first; i != NONE; i = schedule->slots[i].next) {
        schedule->halves += position == 0 || position == request->count / 2;
        schedule->slots[i].state = WAITING;
        schedule->slots[i].half = schedule->halves;
        position++;
    }
    if (request->first < schedule->first_waiting) {
        schedule->first_waiting = request->first;
    }
}
