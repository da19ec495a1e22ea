#include "tests/support/port.h"

#include <netinet/in.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define LOWEST     10000u
#define BLOCK_SIZE 20u

static unsigned outgoing_begin(void)
{
    unsigned begin = 0;
    FILE *f = fopen("/proc/sys/net/ipv4/ip_local_port_range", "r");
    if (f == NULL || fscanf(f, "%u", &begin) != 1 || begin <= LOWEST) {
        abort();
    }
    (void)fclose(f);
    return begin;
}

/* Reserves the port's block, as tests/system/ports.py does. Returns the socket
 * that holds the reservation, or -1 if the block is taken. */
static int reserve_block(unsigned port)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int len = snprintf(name.sun_path + 1, sizeof name.sun_path - 1,
                       "avocet-test-ports-%u", port / BLOCK_SIZE);
    size_t size = offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)len;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        abort();
    }
    if (bind(fd, (struct sockaddr *)&name, (socklen_t)size) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

unsigned port_free(void)
{
    unsigned span = outgoing_begin() - LOWEST;
    for (;;) {
        unsigned draw = 0;
        if (getrandom(&draw, sizeof draw, 0) != sizeof draw) {
            abort();
        }
        unsigned port = LOWEST + draw % span;
        int reservation = reserve_block(port);
        if (reservation < 0) {
            continue;
        }
        struct sockaddr_in at = {.sin_family = AF_INET,
                                 .sin_port = htons((uint16_t)port),
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        int fd = socket(AF_INET, SOCK_STREAM, 0);
        int status = bind(fd, (struct sockaddr *)&at, sizeof at);
        (void)close(fd);
        if (status == 0) {
            return port; /* the reservation ends with the process */
        }
        (void)close(reservation);
    }
}
