/* The replicated state machine: apply(state, entry) -> effects. Deterministic:
 * no clock (entries carry the leader's stamp), no random, no I/O, no thread,
 * no configuration of the node. Equal logs give equal rows on every node.
 * Delayed messages that only the disk has are read back by a call of the user's
 * (machine_options.read): the same bytes that were in memory.
 *
 * Owner: the cluster thread (or a simulator). No apply touches more than about
 * 1,000 rows: bigger work is marked at once and done by sliced follow-up
 * commands that the leader proposes (machine_work). A message for many
 * receivers is such work too (ground/fanouts.h), except below level 3.
 *
 * Settings that apply looks at (decimal, absent or 0: no limit): delayed_max,
 * retained_max, retained_bytes_max, shared_queue_max (messages waiting in a
 * durable group, unless its policy says another number), clients_max (client
 * ids in the registry); SHARE_SETTING… (broker/mqtt/share.h): policies of
 * shared groups; dedup_max and dedup_window (seconds), for which 0 selects a
 * default. */
#ifndef BROKER_STATE_MACHINE_MACHINE_H
#define BROKER_STATE_MACHINE_MACHINE_H

#include "broker/state/commands/fanout.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/commands/propose.h"
#include "broker/state/ground/store/rows.h"
#include "broker/state/model/events.h"
#include "broker/state/model/settings.h"

struct machine *machine_create(const struct machine_options *opt);
void machine_destroy(struct machine *m);

/* Loads every row of a view; ERR_CORRUPT / ERR_VERSION with a sentence. Emits
 * nothing; call machine_announce() after. */
int machine_load(struct machine *m, struct tables_view *v, char *error);
struct rows *machine_rows(struct machine *m);
/* Hash over all rows by (table, key, value): equal states hash equal, loaded
 * or lived in. Linear; for tests and /status. */
uint64_t machine_hash(struct machine *m);

/* ---- apply */
/* Applies all commands of a batch. `results` (may be NULL) gets one element
 * per command, at most `max`; returns how many commands there were, or
 * ERR_CORRUPT / ERR_VERSION (the node must stop). */
int machine_apply(struct machine *m, const struct machine_at *at,
                  struct bytes batch, struct machine_result *results,
                  size_t max);
/* The nodes (bit per id) whose clients the last batch had effects for, apart
 * from its results. All bits are set if it may concern any node. */
uint64_t machine_concerned(const struct machine *m);
/* For a cluster of one: applies a batch that is not in the log (OPEN, CLOSED
 * of transient clients without a will, INTEREST). What it creates is volatile:
 * not stored, gone after a restart; its ids have bit 63 set. A command for
 * which machine_needs_log() is true must be proposed instead; of those only a
 * SUBSCRIBE or UNSUBSCRIBE is applied here (to memberships that are not
 * stored), which is safe for groups without durable members alone: who gets
 * what of a durable group must be the same when the log is read again.
 * Ask right before. A volatile session whose SUBSCRIBE is proposed is written
 * down by it: from then on its CLOSED needs the log, and an OPEN of its client
 * id, or the log alone would keep a member that is gone. Otherwise a volatile
 * session gives way at once to an OPEN of the same client id. */
int machine_apply_volatile(struct machine *m, const struct machine_at *at,
                           struct bytes batch, struct machine_result *results,
                           size_t max);
bool machine_needs_log(const struct machine *m, const struct command *c);
void machine_subscribe_proposed(struct machine *m, uint64_t session);

/* The log entry that raises the cluster's feature level to at->level. */
void machine_level_raised(struct machine *m, const struct machine_at *at);
void machine_node_up(struct machine *m, const struct machine_at *at,
                     uint64_t node, uint64_t incarnation);
/* Marks; the work is done by SETTLE commands. */
void machine_node_down(struct machine *m, const struct machine_at *at,
                       uint64_t node, uint64_t incarnation);

#endif
