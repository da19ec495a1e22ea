/* All tenants share the two lists of dead letters that have no group. While one
 * tenant floods such a list, trimming deletes only its letters, and moves those
 * of the others to the end of the list.
 *
 * That tenant is found by a Boyer-Moore majority vote, weighted by bytes. Each
 * move uses up some of its lead, so trimming always ends. The vote is not
 * replicated: only the leader's plans read it. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_LETTER_FLOOD_H
#define BROKER_STATE_ROUTING_LETTER_FLOOD_H

#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/machine_internal.h"

/* For letter.tenant; 0 for an unknown login, and below feature level 4. */
uint32_t letter_tenant_of(const struct machine *m, struct holder_id login);
/* Call after a new letter of `size` bytes was appended to a named lane. */
void letter_flood_note(struct machine *m, const struct lane *lane,
                       uint32_t tenant, uint64_t size);

/* A copy of the vote, to plan one run with. Any other lane has no lead. */
struct letter_flood letter_flood_of(const struct machine *m,
                                    const struct lane *lane);
/* Is this letter to be moved instead of deleted? Lowers the lead if so. */
bool letter_flood_spares(struct letter_flood *flood,
                         const struct lane_item *item);
/* Appends a spared letter again; the caller removes the old record. False if
 * the lane cannot take it. */
bool letter_flood_move(struct machine *m, struct lane *lane,
                       const struct lane_record *record);

#endif
