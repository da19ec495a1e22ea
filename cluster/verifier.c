#include "cluster/verifier.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"
#include "storage/verify.h"

#include <stdatomic.h>

#define SLICE_BYTES   (256u << 10)
#define REST_FACTOR   9u
#define FILE_CHECK_MS 1000u

struct verifier {
    struct tables *state;
    const struct env *log;
    struct thread *thread;
    struct inbox *inbox;
    struct inbox_item stop;
    _Atomic enum cluster_data_fault fault;
    _Atomic uint64_t passed_ms;
    /* The thread's own. */
    bool stopping;
    struct verify_cursor at;
    uint64_t pass_ms; /* the waits between this pass's slices */
};

static void on_stop(void *ctx, struct inbox_item *item)
{
    struct verifier *v = ctx;
    v->stopping = true;
}

/* Returns the time until the next slice, in ms. */
static uint64_t verify_slice(struct verifier *v)
{
    uint64_t bytes = SLICE_BYTES;
    int rc = tables_verify(v->state, &v->at, &bytes);
    uint64_t wait_ms = bytes * 1000 / VERIFIER_BYTES_PER_S;
    v->pass_ms += wait_ms;
    if (rc != 0 && rc != ERR_CORRUPT) {
        return wait_ms;
    }
    v->fault = rc == 0 ? CLUSTER_DATA_INTACT : CLUSTER_DATA_DAMAGED;
    if (rc == 0) {
        v->passed_ms = clock_wall_ms();
    }
    wait_ms = REST_FACTOR * v->pass_ms;
    wait_ms = wait_ms > VERIFIER_REST_MIN_MS ? wait_ms : VERIFIER_REST_MIN_MS;
    v->at = (struct verify_cursor){0};
    v->pass_ms = 0;
    return wait_ms < VERIFIER_REST_MAX_MS ? wait_ms : VERIFIER_REST_MAX_MS;
}

static void run(void *arg)
{
    struct verifier *v = arg;
    uint64_t due_ms = 0;
    while (!v->stopping) {
        if (env_is_deleted(v->log) || env_is_deleted(tables_env(v->state))) {
            v->fault = CLUSTER_DATA_DELETED;
            return;
        }
        uint64_t now_ms = clock_mono_ms();
        if (now_ms >= due_ms) {
            due_ms = now_ms + verify_slice(v);
        }
        uint64_t wait_ms = due_ms - now_ms;
        wait_ms = wait_ms < FILE_CHECK_MS ? wait_ms : FILE_CHECK_MS;
        (void)inbox_wait(v->inbox, (int)wait_ms);
    }
}

struct verifier *verifier_start(struct tables *state, const struct env *log)
{
    struct verifier *v = mem_zalloc(1, sizeof *v);
    v->state = state;
    v->log = log;
    v->inbox = inbox_create(NULL, on_stop, v);
    v->thread = thread_start("verifier", run, v);
    return v;
}

enum cluster_data_fault verifier_fault(const struct verifier *v)
{
    return v->fault;
}

uint64_t verifier_passed_ms(const struct verifier *v)
{
    return v->passed_ms;
}

void verifier_stop(struct verifier *v)
{
    if (v == NULL) {
        return;
    }
    inbox_post(v->inbox, &v->stop);
    thread_join(v->thread);
    inbox_destroy(v->inbox);
    mem_free(v);
}
