#include "storage/repair.h"

#include <assert.h>

#define CRC32C_POLYNOMIAL 0x82f63b78u /* reflected */

/* A CRC is linear, so the difference depends only on how far from the end the
 * flipped bit is. */
bool repair_bit(uint8_t *data, size_t len, uint32_t difference)
{
    assert(difference != 0);
    if ((difference & (difference - 1)) == 0) {
        return true;
    }
    uint32_t effect = 1;
    for (size_t bit = len <= REPAIR_BYTES_MAX ? len * 8 : 0; bit-- > 0;) {
        effect = effect >> 1 ^ ((effect & 1) != 0 ? CRC32C_POLYNOMIAL : 0);
        if (effect == difference) {
            data[bit / 8] ^= (uint8_t)(1u << bit % 8);
            return true;
        }
    }
    return false;
}
