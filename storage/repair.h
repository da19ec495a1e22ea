/* Corrects one flipped bit by the CRC-32C. For salvage only: a running node
 * treats every wrong checksum as damage. Pure. */
#ifndef STORAGE_REPAIR_H
#define STORAGE_REPAIR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Two flipped bits never pass for one. Heavier damage does with a probability
 * of 8 * length / 2^32, which this limit keeps at 1 in 2,048 or less. */
#define REPAIR_BYTES_MAX (256u << 10)

/* `data` is the end of what a checksum covers, and `difference` is the stored
 * checksum XOR the computed one; it is not 0. Returns true if one bit explains
 * the difference. That bit is flipped back, unless it is in the checksum. */
bool repair_bit(uint8_t *data, size_t len, uint32_t difference);

#endif
