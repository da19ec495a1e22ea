#include "broker/state/model/founding.h"

#include "broker/mqtt/decimal.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/settings_private.h"

#include <assert.h>

#define FOUNDING_SETTING "founding_level"

bool founding_is_pending(const struct machine *m)
{
    return m->level == FIRST_LEVEL && m->last_id == 0 && m->live == 0;
}

void founding_record(struct machine *m)
{
    if (m->level < FOUNDING_LEVEL) {
        return;
    }
    struct decimal level;
    const struct command_setting setting = {
        .name = bytes_str(FOUNDING_SETTING),
        .value = decimal_format(&level, m->level)};
    settings_store(m, &setting);
}

static uint64_t founding_level(const struct machine *m)
{
    uint64_t level = 0;
    struct bytes text = machine_setting(m, bytes_str(FOUNDING_SETTING));
    for (size_t i = 0; i < text.len; i++) {
        level = level * 10 + (uint8_t)(text.p[i] - '0');
    }
    return level;
}

bool founding_switch(const struct machine *m, const char *setting,
                     uint32_t level)
{
    assert(level >= FOUNDING_LEVEL);
    struct bytes value = machine_setting(m, bytes_str(setting));
    if (m->level < level || bytes_equal_str(value, "false")) {
        return false;
    }
    return bytes_equal_str(value, "true") || founding_level(m) >= level ||
           m->level >= SHARED_QUEUES_LEVEL;
}

bool founding_has_durable_queues(const struct machine *m)
{
    return founding_switch(m, SHARE_DEFAULTS_SETTING, SHARE_DEFAULTS_LEVEL);
}
