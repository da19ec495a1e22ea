/* Names that a transport vouches for: of a client's certificate, of a
 * pre-shared key, or in a PROXY header. Pure. */
#ifndef BROKER_NET_IDENTITY_H
#define BROKER_NET_IDENTITY_H

#include "base/bytes.h"

/* May it be a user name? Not if it is empty, is no UTF-8, or has control
 * characters, NUL or wildcards in it: rights may be written as patterns that a
 * user name is put into. */
bool identity_usable(struct bytes name);

#endif
