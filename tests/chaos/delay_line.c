/* The links between the nodes of a fault run: a TUN device that returns each
 * IPv4 packet after its link's delay, at no more than its link's rate. It
 * replaces netem, which not every kernel has.
 *
 *     delay_line DEVICE FILE
 *
 * FILE holds a `struct link` for each pair of nodes, indexed by the last byte
 * of the source and of the destination address. The file is mapped, so a link
 * changes when it is written. The program prints "ready" when the device
 * exists, and runs until it is killed. */
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <poll.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

#define NODES     64
#define SECOND_NS INT64_C(1000000000)
/* A packet is dropped if its link has this much queued, as in a router. */
#define QUEUE_NS (SECOND_NS / 5)
/* Segmentation offload keeps up to 64 KiB in one packet. */
#define HEADER_BYTES   sizeof(struct virtio_net_hdr)
#define PACKET_BYTES   (HEADER_BYTES + 65536)
#define IP_VERSION     HEADER_BYTES
#define IP_SOURCE      (HEADER_BYTES + 15)
#define IP_DESTINATION (HEADER_BYTES + 19)

struct link {
    uint32_t delay_us;    /* in one direction */
    uint32_t bytes_per_s; /* 0: the link drops everything */
};

struct packet {
    TAILQ_ENTRY(packet) entry;
    int64_t due_ns;
    size_t size;
    uint8_t data[];
};

TAILQ_HEAD(packets, packet);

struct line {
    int fd;
    const volatile struct link *links;
    int64_t idle_at_ns[NODES * NODES]; /* when each link has sent its queue */
    struct packets held;               /* sorted by due time */
};

static int64_t now_ns(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * SECOND_NS + t.tv_nsec;
}

static int open_device(const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
    (void)snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0 ||
        ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) != 0) {
        err(1, "cannot create the TUN device %s", name);
    }
    return fd;
}

static const struct link *map_links(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    void *links = fd < 0 ? MAP_FAILED
                         : mmap(NULL, sizeof(struct link) * NODES * NODES,
                                PROT_READ, MAP_SHARED, fd, 0);
    if (links == MAP_FAILED) {
        err(1, "cannot map %s", path);
    }
    (void)close(fd);
    return links;
}

static void hold(struct line *line, const uint8_t *data, size_t size)
{
    if (size <= IP_DESTINATION || data[IP_VERSION] >> 4 != 4 ||
        data[IP_SOURCE] >= NODES || data[IP_DESTINATION] >= NODES) {
        return;
    }
    size_t index = (size_t)data[IP_SOURCE] * NODES + data[IP_DESTINATION];
    const struct link link = line->links[index];
    int64_t now = now_ns();
    int64_t start =
        line->idle_at_ns[index] > now ? line->idle_at_ns[index] : now;
    if (link.bytes_per_s == 0 || start - now > QUEUE_NS) {
        return;
    }
    line->idle_at_ns[index] =
        start + (int64_t)size * SECOND_NS / link.bytes_per_s;

    struct packet *p = malloc(sizeof *p + size);
    if (p == NULL) {
        err(1, "cannot hold a packet");
    }
    p->due_ns = line->idle_at_ns[index] + (int64_t)link.delay_us * 1000;
    p->size = size;
    memcpy(p->data, data, size);
    struct packet *before = TAILQ_LAST(&line->held, packets);
    while (before != NULL && before->due_ns > p->due_ns) {
        before = TAILQ_PREV(before, packets, entry);
    }
    if (before == NULL) {
        TAILQ_INSERT_HEAD(&line->held, p, entry);
    } else {
        TAILQ_INSERT_AFTER(&line->held, before, p, entry);
    }
}

/* Sends the packets that are due. Returns the time until the next one. */
static struct timespec release(struct line *line)
{
    struct packet *p = TAILQ_FIRST(&line->held);
    while (p != NULL) {
        int64_t wait_ns = p->due_ns - now_ns();
        if (wait_ns > 0) {
            return (struct timespec){.tv_sec = wait_ns / SECOND_NS,
                                     .tv_nsec = wait_ns % SECOND_NS};
        }
        if (write(line->fd, p->data, p->size) < 0) {
            warn("a packet is lost");
        }
        struct packet *next = TAILQ_NEXT(p, entry);
        TAILQ_REMOVE(&line->held, p, entry);
        free(p);
        p = next;
    }
    return (struct timespec){.tv_sec = 1};
}

int main(int argc, char **argv)
{
    static struct line line;
    static uint8_t data[PACKET_BYTES];
    if (argc != 3) {
        errx(2, "usage: delay_line DEVICE FILE");
    }
    line.fd = open_device(argv[1]);
    line.links = map_links(argv[2]);
    TAILQ_INIT(&line.held);
    /* A real link does not wait for a CPU. If this is not permitted, the probes
     * measure the waits. */
    (void)sched_setscheduler(0, SCHED_FIFO,
                             &(struct sched_param){.sched_priority = 1});
    if (puts("ready") < 0 || fflush(stdout) != 0) {
        return 1;
    }
    for (;;) {
        const struct timespec wait = release(&line);
        struct pollfd readable = {.fd = line.fd, .events = POLLIN};
        if (ppoll(&readable, 1, &wait, NULL) > 0) {
            ssize_t size = read(line.fd, data, sizeof data);
            if (size < 0) {
                err(1, "cannot read from the TUN device");
            }
            hold(&line, data, (size_t)size);
        }
    }
}
