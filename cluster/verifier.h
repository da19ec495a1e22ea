/* The thread that reads the state and the log again and again, so that damage
 * is found while it can still be repaired. It also notices deleted files.
 * Owner: the cluster thread. */
#ifndef CLUSTER_VERIFIER_H
#define CLUSTER_VERIFIER_H

#include "cluster/common/types.h"
#include "cluster/log/fault.h"
#include "storage/log_verify.h"
#include "storage/table.h"

#define VERIFIER_BYTES_PER_S (4u << 20)
/* After a pass it rests for nine times as long, within these limits. */
#define VERIFIER_REST_MIN_MS 5000u
#define VERIFIER_REST_MAX_MS 3600000u

struct verifier;

/* The stores stay open until the stop. The first pass begins at once. */
struct verifier *verifier_start(const char *data_dir, struct tables *state,
                                struct entry_log *log);
/* The result of the last pass over the state, or CLUSTER_DATA_DELETED. */
enum cluster_data_fault verifier_fault(const struct verifier *v);
/* By the last pass over the log, and by what the data directory holds. */
enum log_fault verifier_log_fault(const struct verifier *v);
/* Returns and clears the bits of enum log_damage that passes have found. */
unsigned verifier_take_log_damage(struct verifier *v);
/* UNIX time in ms at the end of the last pass without damage, or 0. */
uint64_t verifier_passed_ms(const struct verifier *v);
/* Waits for one slice at most. `v` may be NULL. */
void verifier_stop(struct verifier *v);

#endif
