/* The cluster thread's event loop, as in cluster/cluster.c. Applying entries
 * takes time. Meanwhile the thread handles no event and sends nothing. */
#include "tests/sim/hardware/hardware.h"

#include "base/mem.h"
#include "cluster/options.h"

#define APPLY_BUDGET_NS 5000000u
/* A shorter turn counts as instant, which saves an event. */
#define INSTANT_NS 100000u

void hardware_core_options(struct sim_node *n, struct core_options *opt)
{
    const struct cluster_options defaults = {.id = n->id,
                                             .listen = "",
                                             .cache_bytes_max =
                                                 n->hardware->spec.log_cache};
    sim_run_as(n, 0);
    struct core_options product = options_core(&defaults, NULL);
    product.seed = opt->seed;
    product.name_hash = opt->name_hash;
    product.level = opt->level;
    product.bootstrap = opt->bootstrap;
    product.bootstrap_n = opt->bootstrap_n;
    product.replica = opt->replica;
    product.events = opt->events;
    product.events_ctx = opt->events_ctx;
    product.world = opt->world;
    hardware_link_connect(&product.world);
    *opt = product;
}

void hardware_charge(struct sim_node *n, uint64_t ns)
{
    n->hardware->process.work_ns += ns * n->hardware->spec.cpu_slowdown;
}

/* The part of a turn that follows the applied entries. */
static void finish_turn(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    sim_replicate(n);
    n->lease_until = core_lease_until(n->core);
    sim_check_lease(n);
    hardware_links_flush(n);
    sim_cluster_end(n);
    hardware_links_flush(n);
    p->timeout_ms = core_next_timeout(n->core);
    sim_arm_timer(n);
    if (p->more_to_apply) {
        sim_wake(n, 0);
    }
}

void hardware_turn_end(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    if (p->busy) {
        return;
    }
    if (sim_boot_ms(n) >= p->timeout_ms) {
        core_timeout(n->core);
    }
    p->work_ns = 0;
    do {
        p->more_to_apply = core_apply(n->core, 1);
    } while (p->more_to_apply && p->work_ns < APPLY_BUDGET_NS);
    if (p->work_ns < INSTANT_NS) {
        finish_turn(n);
        return;
    }
    p->busy = true;
    sim_schedule(n->sim, p->work_ns / 1000,
                 (struct sim_event){.kind = SIM_HARDWARE,
                                    .node = n->id,
                                    .life = n->life,
                                    .a = HARDWARE_APPLIED});
}

static void dispatch(struct sim_node *n, struct sim_event *e)
{
    if (e->kind == SIM_FRAME) {
        hardware_link_receive(n, e);
    } else if (e->kind == SIM_CHECKPOINT) {
        hardware_checkpoint_done(n);
    } else if (e->kind == SIM_CUT) {
        sim_node_checkpoint(n);
    } else if (e->kind != SIM_TIMER && e->kind != SIM_STEP) {
        sim_node_event(n, e);
    }
}

static void free_waiting(struct hardware_process *p)
{
    struct sim_node *account = hardware_memory_account(NULL);
    for (size_t i = 0; i < p->waiting_count; i++) {
        buf_close(&p->waiting[i].data);
        buf_close(&p->waiting[i].more);
    }
    p->waiting_count = 0;
    (void)hardware_memory_account(account);
}

/* One turn handles all events that have gathered. */
static void run_turn(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    sim_turn_begin(n);
    for (size_t i = 0; i < p->waiting_count; i++) {
        if (sim_event_is_current(n, &p->waiting[i])) {
            dispatch(n, &p->waiting[i]);
        }
    }
    free_waiting(p);
    hardware_turn_end(n);
}

void hardware_handle(struct sim_node *n, struct sim_event *e)
{
    struct hardware_process *p = &n->hardware->process;
    if (e->kind == SIM_HARDWARE && e->a == HARDWARE_DISK) {
        hardware_disk_advance(n);
        return;
    }
    if (e->kind == SIM_HARDWARE && e->a == HARDWARE_APPLIED) {
        p->busy = false;
        (void)hardware_memory_account(n);
        sim_run_as(n, 0);
        finish_turn(n);
    } else {
        p->waiting = mem_grow(p->waiting, &p->waiting_cap, p->waiting_count + 1,
                              sizeof *p->waiting);
        p->waiting[p->waiting_count++] = *e;
        e->data = (struct buf){0};
        e->more = (struct buf){0};
    }
    if (!p->busy && p->waiting_count > 0) {
        (void)hardware_memory_account(n);
        run_turn(n);
    }
    (void)hardware_memory_account(NULL);
}

void hardware_process_end(struct sim_node *n)
{
    struct hardware_process *p = &n->hardware->process;
    (void)hardware_memory_account(NULL);
    free_waiting(p);
    mem_free(p->waiting);
    buf_close(&p->checkpoint_position);
    hardware_links_close(n);
    *p = (struct hardware_process){0};
}
