/* What storage puts around a value: a log entry, a row or the vote is written,
 * damaged within LMDB, and read. It is refused, or it is what would have been
 * written for what was read. LMDB's own pages are for the fault campaign. */
#ifndef TESTS_FUZZ_RECORDS_H
#define TESTS_FUZZ_RECORDS_H

#include "base/bytes.h"

/* Input: {kind u8, term u8, length u8, value, damage (damage.h)}. */
void records_run(struct reader *in);

#endif
