#include "base/report/memory_groups.h"

#include "base/event_table.h"
#include "base/log.h"

#include <assert.h>
#include <pthread.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* of the tables */
static struct event_table tables[MEMORY_GROUP_EVENTS];
static _Atomic uint64_t discards;

void memory_groups_note(enum memory_group_event event, uint64_t group,
                        uint64_t now_ms)
{
    assert((unsigned)event < MEMORY_GROUP_EVENTS);
    discards += event == MEMORY_GROUP_DISCARD;
    (void)pthread_mutex_lock(&lock);
    (void)event_table_note(&tables[event], MEMORY_GROUPS_MAX, 0,
                           bytes_of(&group, sizeof group), 1, now_ms);
    (void)pthread_mutex_unlock(&lock);
}

size_t memory_groups_list(enum memory_group_event event, uint64_t now_ms,
                          uint64_t age_ms,
                          struct memory_group_record out[MEMORY_GROUPS_MAX])
{
    assert((unsigned)event < MEMORY_GROUP_EVENTS);
    (void)pthread_mutex_lock(&lock);
    event_table_expire(&tables[event], now_ms, age_ms);
    size_t count = tables[event].count;
    for (size_t i = 0; i < count; i++) {
        const struct event_record *e = &tables[event].v[i];
        out[i] = (struct memory_group_record){
            .count = e->count, .first_ms = e->first_ms, .last_ms = e->last_ms};
        memcpy(&out[i].group, e->subject.data, sizeof out[i].group);
    }
    (void)pthread_mutex_unlock(&lock);
    return count;
}

void memory_groups_begin_stop(void)
{
    discards = 0;
}

void memory_groups_end_stop(void)
{
    if (discards > 0) {
        log_warning("queue",
                    "messages discarded by groups in memory at the stop "
                    "count=%llu; to store them in future, run: avocetctl "
                    "groups set '$share' durable=true",
                    (unsigned long long)discards);
    }
}
