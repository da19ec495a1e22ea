/* Blocking socket input and output for the threads of snapshot streams, which
 * another thread can interrupt at any moment.
 *
 * Owner: the stream's thread; stream_io_interrupt() may be called by one other
 * thread between init and close. */
#ifndef CLUSTER_STREAM_IO_H
#define CLUSTER_STREAM_IO_H

#include "base/bytes.h"
#include "base/tls/channel.h"
#include "cluster/net/wire.h"

struct stream_io {
    struct channel channel;
    int wake_fd;
    unsigned timeout_ms; /* without any progress */
    struct buf in;       /* read, not yet consumed */
};

/* Takes the channel. */
void stream_io_init(struct stream_io *io, struct channel *channel,
                    unsigned timeout_ms);
void stream_io_close(struct stream_io *io);
/* Tells the peer that this is the end; the descriptor is closed later. */
void stream_io_end(struct stream_io *io);
/* Any call on the stream, now or later, returns ERR_CLOSED at once. */
void stream_io_interrupt(struct stream_io *io);
bool stream_io_interrupted(const struct stream_io *io);

/* All return 0, ERR_IO, ERR_TIMEOUT or ERR_CLOSED (interrupted, or the peer
 * closed). */
int stream_io_send(struct stream_io *io, struct bytes b);
/* Adds what is there, at least one byte and at most `max`, to io->in. */
int stream_io_receive(struct stream_io *io, size_t max);
/* The next whole frame, whose length field is at most `max`; its body lies in
 * io->in until `used` bytes are consumed from it. Also ERR_TOOBIG,
 * ERR_CORRUPT. */
int stream_io_frame(struct stream_io *io, size_t max, struct wire_frame *out,
                    size_t *used);

#endif
