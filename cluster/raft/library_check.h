/* Recognizes a libraft that loads, but does not work with Avocet. Its releases
 * share one soname although their ABIs differ, and none exports its version. */
#ifndef CLUSTER_RAFT_LIBRARY_CHECK_H
#define CLUSTER_RAFT_LIBRARY_CHECK_H

/* Returns NULL if the loaded library behaves like release 0.22.1. Otherwise it
 * returns a static description, such as "version 0.22.0 or older", and the
 * process must not use the library. Any thread. */
const char *libraft_mismatch(void);

#endif
