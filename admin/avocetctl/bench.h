/* avocetctl bench: does the cluster carry messages, and how quickly? */
#ifndef ADMIN_AVOCETCTL_BENCH_H
#define ADMIN_AVOCETCTL_BENCH_H

#include "admin/avocetctl/call.h"

int bench_run(const struct control *c);

#endif
