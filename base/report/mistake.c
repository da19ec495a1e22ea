#include "base/report/mistake.h"

#include "base/clock.h"
#include "base/event_table.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

#define NOTE_INTERVAL_MS 1000U
#define REPEAT_KEYS      256U

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* of the next two */
static struct mistake latest[MISTAKE_KINDS];
static struct event_table repeats[MISTAKE_KINDS];
static _Atomic uint64_t noted_ms[MISTAKE_KINDS]; /* monotonic; 0: never */

static bool is_recent(enum mistake_kind kind, uint64_t max_age_ms)
{
    assert((unsigned)kind < MISTAKE_KINDS);
    uint64_t at_ms = atomic_load(&noted_ms[kind]);
    return at_ms != 0 && clock_mono_ms() < at_ms + max_age_ms;
}

void mistake_note(enum mistake_kind kind, struct bytes subject)
{
    if (is_recent(kind, NOTE_INTERVAL_MS)) {
        return;
    }
    if (subject.len > MISTAKE_SUBJECT_MAX) {
        subject.len = MISTAKE_SUBJECT_MAX;
    }
    (void)pthread_mutex_lock(&lock);
    (void)bytes_put(latest[kind].subject, subject);
    latest[kind].subject_len = subject.len;
    (void)pthread_mutex_unlock(&lock);
    atomic_store(&noted_ms[kind], clock_mono_ms());
}

void mistake_note_repeated(enum mistake_kind kind, struct bytes subject,
                           uint64_t key, unsigned times)
{
    assert((unsigned)kind < MISTAKE_KINDS);
    (void)pthread_mutex_lock(&lock);
    const struct event_record *e =
        event_table_note(&repeats[kind], REPEAT_KEYS, 0,
                         bytes_of(&key, sizeof key), 1, clock_mono_ms());
    uint64_t count = e->count;
    (void)pthread_mutex_unlock(&lock);
    if (count >= times) {
        mistake_note(kind, subject);
    }
}

bool mistake_find(enum mistake_kind kind, uint64_t max_age_ms,
                  struct mistake *out)
{
    if (!is_recent(kind, max_age_ms)) {
        return false;
    }
    (void)pthread_mutex_lock(&lock);
    *out = latest[kind];
    (void)pthread_mutex_unlock(&lock);
    return true;
}
