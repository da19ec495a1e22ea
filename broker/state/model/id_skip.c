#include "broker/state/model/id_skip.h"

#include "broker/state/ground/command.h"
#include "broker/state/model/settings.h"

#include <inttypes.h>

#define ID_SKIP_SETTING "id_skip/"
/* More than a node can lag. The random part separates two recoveries of the
 * same data, and leaves room for a thousand recoveries in a row. */
#define SKIP_MIN    (UINT64_C(1) << 32)
#define SKIP_SPREAD (UINT64_C(1) << 36)

void id_skip_propose(struct buf *out, uint64_t random)
{
    struct buf name = {0};
    uint8_t value[sizeof random];
    buf_printf(&name, ID_SKIP_SETTING "%" PRIx64, random);
    (void)bytes_put_u64(value, random);
    const struct command_setting setting = {
        .name = buf_bytes(&name), .value = bytes_of(value, sizeof value)};
    command_encode(
        out, &(struct command){.type = COMMAND_SETTING, .setting = setting});
    buf_close(&name);
}

static bool add_distance(void *ctx, struct bytes name, struct bytes value)
{
    uint64_t *total = ctx;
    struct reader r = reader_of(value);
    *total += SKIP_MIN + reader_u64(&r) % SKIP_SPREAD;
    return true;
}

uint64_t id_skip_total(const struct machine *m)
{
    uint64_t total = 0;
    machine_settings_list(m, bytes_str(ID_SKIP_SETTING), add_distance, &total);
    return total;
}
