/* A transport of bytes below a connection, behind a table of functions. Streams
 * stack: a PROXY header first, if one is expected; the socket; TLS; WebSocket.
 * Each keeps what it needs in `state`; TCP and unix sockets need nothing.
 * Owner: the worker; while it is being opened, the worker's opener. Never
 * blocks. */
#ifndef BROKER_NET_STREAM_H
#define BROKER_NET_STREAM_H

#include "broker/limits/refusal.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

struct stream_ops;

struct stream {
    const struct stream_ops *ops;
    void *state; /* the transport's own */
    int fd;      /* open() does not write it: the worker reads it meanwhile */
    uint32_t own_bytes; /* that the last read took and did not give */
};

/* Who is at the other end, as far as it is known before the first byte. */
#define STREAM_ADDRESS_SIZE 64u
#define STREAM_WHY_SIZE     160u
struct stream_peer {
    char address[STREAM_ADDRESS_SIZE]; /* text without port */
    uint16_t port;
    char *username;            /* proved; mem_free(); NULL: none */
    char *certificate_name;    /* verified common name; as `username` */
    char *psk_login;           /* from tls_psk.login(); as `username` */
    enum refusal refusal;      /* of an open() that fails */
    char why[STREAM_WHY_SIZE]; /* the same in words; empty: it was the peer who
                                  went away */
};

/* What open() returns. */
enum stream_opened {
    STREAM_OPEN_DONE,
    STREAM_OPEN_READ,    /* go on when the descriptor is readable */
    STREAM_OPEN_WRITE,   /* go on when it is writable */
    STREAM_OPEN_REFUSED, /* and the peer was told: it should be able to read it.
                            What comes may be read and thrown away */
    STREAM_OPEN_FAILED,  /* nothing was said */
};

/* What read and write return besides a count of bytes. */
#define STREAM_AGAIN  (-1) /* nothing now: wait for the descriptor */
#define STREAM_FAILED (-2) /* reset, or broken */
#define STREAM_ENDED                                                           \
    (-3) /* read: no more; the peer was told so in the stream's own terms, and \
            should be able to read that */

/* What wants() returns: bits. */
#define STREAM_WANTS_TURN   1u /* there is input that no descriptor announces */
#define STREAM_WANTS_OUTPUT 2u /* bytes of its own wait to be written */
#define STREAM_DEAF         4u /* reads on when the descriptor is writable */
#define STREAM_MUTE         8u /* writes on when the descriptor is readable */
/* The last read made progress within a record that is still incomplete. */
#define STREAM_ADVANCED 16u
/* In a write, only the payload of a large packet may be an element of more than
 * STREAM_PIECE_MAX bytes. The stream tells small packets by that. */
#define STREAM_WANTS_PIECES 32u
#define STREAM_PIECE_MAX    2304u

/* Each time that so many more bytes of a packet have arrived, its sender counts
 * as alive. */
#define STREAM_PROGRESS_BYTES 1024u
static inline bool stream_is_progress(uint64_t before, uint64_t added)
{
    return before % STREAM_PROGRESS_BYTES + added >= STREAM_PROGRESS_BYTES;
}

/* Elements that read and write take at most. */
#define STREAM_IOV_MAX 64

struct stream_ops {
    /* Goes on with what comes before the first byte; called until it returns
     * something else than READ and WRITE. NULL: nothing comes. Writes what it
     * finds out to `peer`. May put another stream into *s. */
    enum stream_opened (*open)(struct stream *s, struct stream_peer *peer);
    /* Fills `iov` from the front; 0: the peer sends no more. */
    ssize_t (*read)(struct stream *s, const struct iovec *iov, int n);
    /* May write less than asked for. After AGAIN, or less, the next call begins
     * with the same bytes, and offers no fewer, or at least a TLS record's
     * 16 KiB. With n 0 it writes what it has itself. After FAILED, what had
     * come before can still be read. */
    ssize_t (*write)(struct stream *s, const struct iovec *iov, int n);
    /* To be asked after each read and write; NULL: nothing, ever. */
    unsigned (*wants)(const struct stream *s);
    /* Nothing more will be written; reading goes on. */
    void (*finish)(struct stream *s);
    /* Releases descriptor and state. */
    void (*close)(struct stream *s);
    /* KiB that it counts as while it is opened; NULL: none. */
    unsigned (*weight_kib)(const struct stream *s);
};

static inline unsigned stream_wants(const struct stream *s)
{
    return s->ops->wants == NULL ? 0 : s->ops->wants(s);
}

static inline unsigned stream_weight_kib(const struct stream *s)
{
    return s->ops->weight_kib == NULL ? 0 : s->ops->weight_kib(s);
}

/* Takes a connected, non-blocking socket. */
void stream_tcp_open(struct stream *s, int fd);

/* Takes what is there of *s to put a layer on it. */
struct tls_context;
/* TLS; *s is a socket. Keeps a reference. */
void stream_tls_open(struct stream *s, struct tls_context *context);

struct stream_ws_options {
    const char *path;    /* NULL: any; outlives the stream */
    const char *origins; /* blank-separated; NULL: any; outlives the stream */
    uint64_t frame_max;  /* bytes of a frame's payload */
};
void stream_ws_open(struct stream *s, const struct stream_ws_options *opt);

struct stream_proxy_options {
    uint8_t version;   /* 1 or 2 */
    bool requires_tls; /* the client came to the proxy by TLS */
    bool identity;     /* its certificate's name is the user name */
};
/* *s is a socket, or what is to be opened on it once the header has come. */
void stream_proxy_open(struct stream *s,
                       const struct stream_proxy_options *opt);

#endif
