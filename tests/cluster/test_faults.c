/* The fault that a restart finds at each step of a snapshot's install. */
#include "base/mem.h"
#include "cluster/internal.h"
#include "storage/dir.h"
#include "storage/snapshot.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static char data_dir[] = "/tmp/avocet-faults-XXXXXX";
static char *state;
static struct cluster node = {.data_dir = data_dir, .install = INSTALL_RUNS};

static void stage_snapshot(void)
{
    cr_assert_not_null(mkdtemp(data_dir));
    state = mem_printf("%s/state", data_dir);
    node.staging = mem_printf("%s/staging", data_dir);
    cr_assert_eq(dir_create(state), 0);
    cr_assert_eq(dir_create(node.staging), 0);
    cr_assert_eq(dir_mark(node.staging), 0);
}

static void remove_data(void)
{
    (void)dir_remove(state);
    (void)dir_remove(data_dir);
    mem_free(state);
    mem_free(node.staging);
}

TestSuite(faults, .init = stage_snapshot, .fini = remove_data);

static enum cluster_data_fault fault_after_restart(void)
{
    cr_assert_eq(snapshot_recover(node.staging, state), 0);
    return cluster_stored_fault(&node, false);
}

Test(faults, an_old_copy_is_remembered_before_the_swap)
{
    cluster_store_fault(&node, CLUSTER_DATA_STALE);
    cr_assert_eq(fault_after_restart(), CLUSTER_DATA_STALE);
}

Test(faults, an_old_copy_is_remembered_across_the_swap)
{
    cluster_store_fault(&node, CLUSTER_DATA_STALE);
    cr_assert_eq(snapshot_swap(node.staging, state), 0);
    cr_assert_eq(fault_after_restart(), CLUSTER_DATA_STALE);
}

Test(faults, an_old_copy_is_remembered_between_the_renames)
{
    char *old = mem_printf("%s.old", state);
    cr_assert_eq(dir_rename(state, old), 0);
    mem_free(old);
    cluster_store_fault(&node, CLUSTER_DATA_STALE);
    cr_assert_eq(fault_after_restart(), CLUSTER_DATA_STALE);
}

Test(faults, a_repair_clears_what_was_stored_after_the_swap)
{
    cr_assert_eq(snapshot_swap(node.staging, state), 0);
    cluster_store_fault(&node, CLUSTER_DATA_DAMAGED);
    cluster_store_fault(&node, CLUSTER_DATA_STALE);
    cr_assert_eq(fault_after_restart(), CLUSTER_DATA_STALE);
    cluster_store_fault(&node, CLUSTER_DATA_INTACT);
    cr_assert_eq(fault_after_restart(), CLUSTER_DATA_INTACT);
}
