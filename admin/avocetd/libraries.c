#include "admin/avocetd/libraries.h"

#include "cluster/raft/library_check.h"

#include <dlfcn.h>
#include <stdio.h>

bool libraries_check(void)
{
    const char *mismatch = libraft_mismatch();
    if (mismatch == NULL) {
        return true;
    }
    Dl_info library;
    bool located = dladdr(dlsym(RTLD_DEFAULT, "raft_step"), &library) != 0;
    (void)fprintf(stderr,
                  "avocetd: libraft 0.22.1 is required, but %s is %s. Install "
                  "that release, or use Avocet's portable archive, which "
                  "includes it.\n",
                  located ? library.dli_fname : "the loaded one", mismatch);
    return false;
}
