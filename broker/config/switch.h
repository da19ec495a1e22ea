/* A cluster-wide switch whose default depends on the version that founded the
 * cluster; see broker/state/model/founding.h. Pure. */
#ifndef BROKER_CONFIG_SWITCH_H
#define BROKER_CONFIG_SWITCH_H

#include <assert.h>

enum config_switch {
    CONFIG_SWITCH_AUTO,
    CONFIG_SWITCH_OFF,
    CONFIG_SWITCH_ON,
    CONFIG_SWITCH_VALUES
};

static inline const char *config_switch_name(unsigned value)
{
    static const char *const names[] = {"auto", "false", "true"};
    assert(value < CONFIG_SWITCH_VALUES);
    return names[value];
}

#endif
