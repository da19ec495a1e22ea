#include "cluster/verifier.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/core/core.h"
#include "storage/flags.h"
#include "storage/verify.h"

#include <stdatomic.h>

#define SLICE_BYTES   (256u << 10)
#define REST_FACTOR   9u
#define FILE_CHECK_MS 1000u

struct verifier {
    struct tables *state;
    struct entry_log *log;
    char *old_log; /* where a rejoin puts the log */
    struct thread *thread;
    struct inbox *inbox;
    struct inbox_item stop;
    _Atomic enum cluster_data_fault fault;
    _Atomic uint64_t passed_ms;
    _Atomic unsigned log_damage, last_log_damage;
    _Atomic bool old_log_damaged;
    /* The thread's own. */
    bool stopping;
    struct verify_cursor at;
    bool in_log; /* the pass has finished the state */
    struct log_pass log_pass;
    uint64_t pass_ms; /* the waits between this pass's slices */
};

static void on_stop(void *ctx, struct inbox_item *item)
{
    struct verifier *v = ctx;
    v->stopping = true;
}

/* 0 if there is no readable checkpoint. */
static uint64_t checkpoint_index(struct tables *state)
{
    struct buf meta = {0};
    uint64_t index = 0;
    if (tables_meta(state, &meta) == 0) {
        struct reader r = reader_of(buf_bytes(&meta));
        index = core_position_index(reader_blob(&r));
    }
    buf_close(&meta);
    return index;
}

static void verify_state(struct verifier *v, uint64_t *bytes)
{
    int rc = tables_verify(v->state, &v->at, bytes);
    if (rc == 0 || rc == ERR_CORRUPT) {
        v->fault = rc == 0 ? CLUSTER_DATA_INTACT : CLUSTER_DATA_DAMAGED;
        v->log_pass = (struct log_pass){.needed = checkpoint_index(v->state)};
        v->in_log = true;
    }
}

/* True at the end of the pass. */
static bool verify_log(struct verifier *v, uint64_t *bytes)
{
    if (entry_log_verify(v->log, &v->log_pass, bytes)) {
        return false;
    }
    /* The next start must not hand such a page to LMDB. */
    const char *path = env_path(entry_log_env(v->log));
    bool unusable = (v->log_pass.damage & LOG_DAMAGE_PAGE) != 0;
    if (unusable != flag_is_set(path, FLAG_DAMAGED)) {
        (void)flag_store(path, FLAG_DAMAGED, unusable); /* each pass tries */
    }
    v->last_log_damage = v->log_pass.damage;
    v->log_damage |= v->log_pass.damage;
    v->in_log = false;
    return true;
}

/* Returns the time until the next slice, in ms. */
static uint64_t verify_slice(struct verifier *v)
{
    uint64_t bytes = SLICE_BYTES;
    bool ended = false;
    if (v->in_log) {
        ended = verify_log(v, &bytes);
    } else {
        verify_state(v, &bytes);
    }
    uint64_t wait_ms = bytes * 1000 / VERIFIER_BYTES_PER_S;
    v->pass_ms += wait_ms;
    if (!ended) {
        return wait_ms;
    }
    if (v->fault == CLUSTER_DATA_INTACT && v->log_pass.damage == 0) {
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
        if (env_is_deleted(entry_log_env(v->log)) ||
            env_is_deleted(tables_env(v->state))) {
            v->fault = CLUSTER_DATA_DELETED;
            return;
        }
        v->old_log_damaged = flag_is_set(v->old_log, FLAG_DAMAGED);
        uint64_t now_ms = clock_mono_ms();
        if (now_ms >= due_ms) {
            due_ms = now_ms + verify_slice(v);
        }
        uint64_t wait_ms = due_ms - now_ms;
        wait_ms = wait_ms < FILE_CHECK_MS ? wait_ms : FILE_CHECK_MS;
        (void)inbox_wait(v->inbox, (int)wait_ms);
    }
}

struct verifier *verifier_start(const char *data_dir, struct tables *state,
                                struct entry_log *log)
{
    struct verifier *v = mem_zalloc(1, sizeof *v);
    v->state = state;
    v->log = log;
    v->old_log = mem_printf("%s/" OFFLINE_ONLY_COPY "/log", data_dir);
    v->inbox = inbox_create(NULL, on_stop, v);
    v->thread = thread_start("verifier", run, v);
    return v;
}

enum cluster_data_fault verifier_fault(const struct verifier *v)
{
    return v->fault;
}

enum log_fault verifier_log_fault(const struct verifier *v)
{
    unsigned damage = v->last_log_damage;
    if (damage != 0) {
        return (damage & LOG_DAMAGE_PAGE) != 0 ? LOG_FAULT_PAGE
                                               : LOG_FAULT_REPAIRABLE;
    }
    return v->old_log_damaged ? LOG_FAULT_SET_ASIDE : LOG_FAULT_NONE;
}

unsigned verifier_take_log_damage(struct verifier *v)
{
    return v->log_damage == 0 ? 0 : atomic_exchange(&v->log_damage, 0);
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
    mem_free(v->old_log);
    mem_free(v);
}
