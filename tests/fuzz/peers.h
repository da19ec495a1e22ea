/* Two cores meet, elect, go live, propose and wait at barriers, until one of
 * their frames is damaged on its way. Raft ignores one that is malformed.
 *
 * Peers do not lie, and a node may stop when they do: so the damaged frame is
 * the last one, and is left out if it is a well-formed greeting or Raft's. */
#ifndef TESTS_FUZZ_PEERS_H
#define TESTS_FUZZ_PEERS_H

#include "base/bytes.h"

/* Input: {frames that pass before u8, damage (damage.h)}. */
void peers_run(struct reader *in);

#endif
