/* Checks the shared libraries before avocetd uses them. */
#ifndef ADMIN_AVOCETD_LIBRARIES_H
#define ADMIN_AVOCETD_LIBRARIES_H

#include <stdbool.h>

/* Returns false after it has named the wrong library on standard error. */
bool libraries_check(void);

#endif
