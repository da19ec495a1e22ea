/* Free ports for test servers that must know theirs before they listen. */
#ifndef TESTS_SUPPORT_PORT_H
#define TESTS_SUPPORT_PORT_H

/* A loopback TCP port that was free a moment ago, below the range from which
 * outgoing connections take theirs: nobody gets it by chance while its server
 * is down. No other test gets it while this process runs. */
unsigned port_free(void);

#endif
