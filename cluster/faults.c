/* Passes the faults of this node's data to the core, and stores them. */
#include "cluster/faults.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/internal.h"
#include "storage/flags.h"

enum cluster_data_fault cluster_stored_fault(const struct cluster *c,
                                             bool unreadable)
{
    char *state = mem_printf("%s/state", c->data_dir);
    enum cluster_data_fault fault = CLUSTER_DATA_INTACT;
    if (flag_is_set(state, FLAG_STALE)) {
        fault = CLUSTER_DATA_STALE;
    } else if (unreadable) {
        fault = CLUSTER_DATA_UNREADABLE;
    } else if (flag_is_set(state, FLAG_DAMAGED)) {
        fault = CLUSTER_DATA_DAMAGED;
    }
    mem_free(state);
    return fault;
}

static void store_flag(const char *state, const char *flag, bool set)
{
    int rc = flag_store(state, flag, set);
    if (rc != 0) {
        log_error("cluster", "cannot update the file %s/%s: %s", state, flag,
                  error_text(rc));
    }
}

/* The only write on the cluster thread: the node must not act on the fault
 * before a restart would remember it. */
void cluster_store_fault(void *ctx, enum cluster_data_fault fault)
{
    const struct cluster *c = ctx;
    if (fault == CLUSTER_DATA_DELETED) {
        log_error("cluster",
                  "the data in %s was deleted or replaced while this node was "
                  "running; it acknowledges no more messages",
                  c->data_dir);
        return;
    }
    char *state = mem_printf("%s/state", c->data_dir);
    if (fault == CLUSTER_DATA_INTACT) {
        store_flag(state, FLAG_DAMAGED, false);
        store_flag(state, FLAG_STALE, false);
    } else if (fault == CLUSTER_DATA_STALE) {
        /* Another thread may rename the staging directory to `state` at any
         * moment. If the first call comes too late, the second one finds it. */
        if (c->install != INSTALL_NONE) {
            (void)flag_store(c->staging, FLAG_STALE, true);
        }
        store_flag(state, FLAG_STALE, true);
    } else {
        log_error("cluster", "%s is damaged; check the disk", state);
        store_flag(state, FLAG_DAMAGED, true);
    }
    mem_free(state);
}

bool cluster_report_damage(struct cluster *c)
{
    cluster_enter(c);
    core_report_fault(c->core, CLUSTER_DATA_DAMAGED);
    return core_can_be_repaired(c->core);
}

void cluster_verify(struct cluster *c, struct tables *state)
{
    verifier_stop(c->verifier);
    c->verifier =
        state == NULL ? NULL : verifier_start(c->data_dir, state, c->log);
}

/* The entries after the checkpoint are also in memory, so no peer is needed. */
static void repair_log(struct cluster *c, unsigned damage)
{
    log_error("cluster", "%s/log is damaged; check the disk. %s", c->data_dir,
              (damage & LOG_DAMAGE_PAGE) != 0
                  ? "Restart this node to copy the data from the other nodes, "
                    "or run avocetctl salvage on a single node"
                  : "This node stores the data again from memory");
    if ((damage & LOG_DAMAGE_JOURNAL) != 0) {
        log_writer_rewrite_journals(c->writer);
    }
    if (damage != LOG_DAMAGE_JOURNAL) {
        core_request_checkpoint(c->core);
    }
}

enum log_fault cluster_log_fault(const struct cluster *c)
{
    return c->log_fault;
}

void cluster_faults_step(struct cluster *c)
{
    if (c->verifier == NULL) {
        return;
    }
    atomic_store_explicit(&c->log_fault, verifier_log_fault(c->verifier),
                          memory_order_relaxed);
    unsigned damage = verifier_take_log_damage(c->verifier);
    if (damage != 0) {
        repair_log(c, damage);
    }
    uint64_t passed_ms = verifier_passed_ms(c->verifier);
    if (passed_ms != 0 && passed_ms != c->verified_ms) {
        c->verified_ms = passed_ms;
        core_report_verified(c->core);
    }
    core_report_fault(c->core, verifier_fault(c->verifier));
}
