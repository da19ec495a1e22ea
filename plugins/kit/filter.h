/* Topic filters, as far as plugins need them. Pure. */
#ifndef PLUGINS_KIT_FILTER_H
#define PLUGINS_KIT_FILTER_H

#include "base/bytes.h"

/* Does the filter match everything that `wanted`, a topic or filter, does? */
bool filter_covers(struct bytes filter, struct bytes wanted);
/* Is there a topic that both filters match? */
bool filter_overlaps(struct bytes a, struct bytes b);

/* May a client's name stand in a filter? Not if it is empty or holds '/', '+'
 * or
 * '#': it would be more than one level, or others' names. Nor with a '$' where
 * the filter begins: who calls itself $SYS is not meant by names. */
bool filter_takes_name(struct bytes name, bool begins);

#endif
