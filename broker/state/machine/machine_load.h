/* The row of the machine itself. Private to this folder and to salvage. */
#ifndef BROKER_STATE_MACHINE_MACHINE_LOAD_H
#define BROKER_STATE_MACHINE_MACHINE_LOAD_H

#include "broker/state/ground/store/rows.h"

void machine_row_encode(void *ctx, const struct row *row, struct buf *out);

#endif
