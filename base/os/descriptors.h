/* A reserve of file descriptors for what a node cannot do without.
 *
 * Connections can take every descriptor, and a node stops if it cannot open a
 * store's file or start a thread. The process therefore runs with its soft
 * limit a little below the hard limit, and lifts it to repeat such a call.
 * Unlike spare descriptors, this reserve needs no refilling after a close.
 *
 * Any thread.
 */
#ifndef BASE_OS_DESCRIPTORS_H
#define BASE_OS_DESCRIPTORS_H

/* Sets the soft limit of open files to the hard limit less the reserve: a
 * sixteenth of it, and at most 32 descriptors. */
void descriptors_set_limit(void);

/* The reserve is available between these two calls, which do not nest. Both
 * preserve errno. */
void descriptors_borrow_begin(void);
void descriptors_borrow_end(void);

/* open() with O_CLOEXEC and mode 0600, from the reserve if necessary. Returns
 * the descriptor, or -1 with errno set. */
int descriptors_open(const char *path, int flags);

/* The same for a non-blocking eventfd. */
int descriptors_eventfd(void);

#endif
