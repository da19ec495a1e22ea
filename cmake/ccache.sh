#!/bin/sh
# The compiler launcher of test builds: runs a command through ccache, if that is installed.
# Call it by its absolute path. CCACHE_DISABLE=1 turns the cache off.
command -v ccache >/dev/null || exec "$@"

# With relative paths, all checkouts share the results. Start a debugger at the top of the checkout.
root=${0%/cmake/*}
# In depend mode, a miss does not run the preprocessor a second time.
CCACHE_BASEDIR=$root CCACHE_DEPEND=1 exec ccache "$@" "-fdebug-prefix-map=$root=."
