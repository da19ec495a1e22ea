/* Topic filters, as far as plugins need them. Pure. */
#ifndef PLUGINS_KIT_FILTER_H
#define PLUGINS_KIT_FILTER_H

#include "base/filter_sets.h"

/* May a client's name stand in a filter? Not if it is empty or holds '/', '+'
 * or
 * '#': it would be more than one level, or others' names. Nor with a '$' where
 * the filter begins: who calls itself $SYS is not meant by names. */
bool filter_takes_name(struct bytes name, bool begins);

#endif
