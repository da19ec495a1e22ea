/* Numbers that plugins count, for the API: one for each plugin and name in the
 * life of the process, so that they go on over reloads.
 * Owner: any thread. Limits: FIGURES_MAX; beyond, nothing is counted. */
#ifndef PLUGINS_FIGURES_H
#define PLUGINS_FIGURES_H

#include <stdint.h>

#define FIGURES_MAX      256u
#define FIGURES_NAME_MAX 96u

/* The number of the metric "plugin_<plugin>_<name>", with what is no letter or
 * digit as '_'; made when there is none. Below 0: there are too many. */
int figures_find(const char *plugin, const char *name);
void figures_add(int metric, uint64_t by); /* ignores numbers below 0 */

/* All of them: fn's name is good for ever. */
void figures_each(void (*fn)(void *ctx, const char *name, uint64_t value),
                  void *ctx);

#endif
