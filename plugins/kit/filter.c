#include "plugins/kit/filter.h"

#include <string.h>

bool filter_takes_name(struct bytes name, bool begins)
{
    for (size_t i = 0; i < name.len; i++) {
        if (memchr("/+#", name.p[i], 3) != NULL) {
            return false;
        }
    }
    return name.len > 0 && !(begins && name.p[0] == '$');
}
