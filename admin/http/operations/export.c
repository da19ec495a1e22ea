/* A backup: the state as one stream (storage/snapshot.h). The cluster's thread
 * for it writes to one end of a socket pair, this one passes on what comes out
 * of the other, no faster than the client takes it. */
#include "admin/http/operations/export.h"

#include "admin/http/core/connections.h"
#include "admin/http/core/refusal.h"
#include "admin/http/operations/handlers.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "storage/snapshot.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define PIECE_BYTES (256 << 10)
/* How long a backup waits for this node to be up to date. It covers an
 * election, and ends before REQUEST_TIMEOUT_MS. */
#define CATCH_UP_MS 3500u
#define POLL_MS     10u

struct export
{
    struct http *http;
    struct evhttp_request *client;
    struct event *readable;
    int fd;
    struct snapshot_writer *checker; /* tells whether the stream was complete */
};

struct export_job {
    struct job job;
    int here, there; /* the pair; -1: given away */
    int rc;          /* ERR_CLOSED: the node is not up to date */
    uint64_t until_ms;
    struct replica_ticket ticket;
    uint64_t incarnation; /* of the ticket */
};

static void export_free(struct export *x)
{
    x->http->exporting = NULL;
    event_free(x->readable);
    snapshot_writer_close(x->checker);
    (void)close(x->fd); /* read only; the writer notices */
    mem_free(x);
}

/* Makes the client's download fail. Omitting the last chunk is not enough: to
 * an HTTP/1.0 client or proxy, a normal close ends the body. On Linux,
 * connecting to AF_UNSPEC resets a TCP connection. */
static void export_abort(struct export *x)
{
    const struct sockaddr none = {.sa_family = AF_UNSPEC};
    struct evhttp_connection *connection =
        evhttp_request_get_connection(x->client);
    connections_on_close(x->http->connections, connection, NULL, NULL);
    (void)connect(
        bufferevent_getfd(evhttp_connection_get_bufferevent(connection)), &none,
        sizeof none);
    export_free(x);
    evhttp_connection_free(connection); /* and its request */
}

void export_stop(struct http *h)
{
    if (h->exporting != NULL) {
        export_abort(h->exporting);
    }
}

static void on_client_gone(void *arg)
{
    struct export *x = arg;
    struct evhttp_request *client = x->client;
    log_notice("admin", "backup aborted: the client closed the connection");
    export_free(x);
    /* Cut off from its connection it is ours to free, which this does. */
    if (evhttp_request_get_connection(client) == NULL) {
        evhttp_send_reply_end(client);
    }
}

static void on_taken(struct evhttp_connection *connection, void *arg)
{
    const struct export *x = arg;
    /* With TLS, libevent defers this callback, so it may belong to an earlier
     * write. Such a call would also end the reply before its last chunk. */
    struct bufferevent *stream = evhttp_connection_get_bufferevent(connection);
    if (evbuffer_get_length(bufferevent_get_output(stream)) == 0) {
        (void)event_add(x->readable, NULL);
    }
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct export *x = arg;
    struct evbuffer *piece = evbuffer_new();
    int n = evbuffer_read(piece, fd, PIECE_BYTES);
    if (n > 0) {
        (void)event_del(x->readable);
        /* An error is final, and snapshot_writer_finish() reports it. */
        (void)snapshot_writer_feed(
            x->checker, bytes_of(evbuffer_pullup(piece, -1), (size_t)n));
        evhttp_send_reply_chunk_with_cb(x->client, piece, on_taken, x);
    } else if (n < 0 && errno == EAGAIN) {
        /* Wait for more. */
    } else if (snapshot_writer_finish(x->checker) != 0) {
        log_warning("admin", "backup aborted: the client stopped reading for "
                             "too long, the store needed the space, or it "
                             "could not be read");
        export_abort(x);
    } else {
        struct evhttp_request *client = x->client;
        connections_on_close(x->http->connections,
                             evhttp_request_get_connection(client), NULL, NULL);
        connections_end_request(x->http->connections,
                                evhttp_request_get_connection(client));
        export_free(x);
        evhttp_send_reply_end(client);
    }
    evbuffer_free(piece);
}

static void begin(struct request *q, int fd)
{
    struct export *x = mem_zalloc(1, sizeof *x);
    x->http = q->http;
    x->fd = fd;
    x->checker = snapshot_checker_open();
    x->client = request_stream(q, "application/octet-stream");
    x->readable =
        event_new(q->http->base, fd, EV_READ | EV_PERSIST, on_readable, x);
    q->http->exporting = x;
    connections_on_close(x->http->connections,
                         evhttp_request_get_connection(x->client),
                         on_client_gone, x);
    (void)event_add(x->readable, NULL);
}

/* After the barrier, this node has applied everything that any live node had
 * acknowledged before the request. It needs no log entry, so it also works
 * while the disks are full. */
static bool is_up_to_date(struct replica *r, struct export_job *e)
{
    struct cluster_status status;
    replica_status(r, &status);
    if (status.data_faults[status.id] == CLUSTER_DATA_DELETED) {
        return true; /* its open files may be the last copy */
    }
    if (!status.lease || status.incarnation == 0) {
        return false;
    }
    if (e->incarnation != status.incarnation) {
        e->incarnation = status.incarnation;
        e->ticket = replica_routes_barrier(r);
    }
    return replica_routes_reached(r, e->ticket);
}

static void export_run(void *owner, struct job *j)
{
    struct export_job *e = (struct export_job *)j;
    if (!is_up_to_date(owner, e)) {
        e->rc = ERR_CLOSED;
        return;
    }
    e->rc = cluster_export(replica_cluster(owner), e->there);
    e->there = -1;
}

static void refuse_second(struct request *q)
{
    request_error(q, 409, "CONFLICT",
                  "another backup is in progress; retry when it has finished");
}

/* The status line waits for the first byte, so that a checkpoint that fails at
 * once is reported as an error, and not as a reset connection. */
static void await_stream(struct request *q, struct job *j)
{
    struct export_job *e = (struct export_job *)j;
    uint8_t first = 0;
    ssize_t n = recv(e->here, &first, sizeof first, MSG_PEEK);
    if (n < 0 && clock_boot_ms() < e->until_ms) {
        job_pause(j, POLL_MS, await_stream);
    } else if (n == 0) {
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "this node could not write or read the checkpoint for a "
                       "backup; check its disk space and its log, or use "
                       "another node");
    } else if (q->http->exporting != NULL) {
        refuse_second(q);
    } else {
        begin(q, e->here);
        e->here = -1;
    }
}

static void export_done(struct request *q, struct job *j);

static void export_retry(struct request *q, struct job *j)
{
    j->done = export_done;
    job_cluster_again(j);
}

static void export_done(struct request *q, struct job *j)
{
    struct export_job *e = (struct export_job *)j;
    if (e->rc == ERR_CLOSED && e->there >= 0 && clock_boot_ms() < e->until_ms) {
        job_pause(j, POLL_MS, export_retry);
        return;
    }
    if (e->rc == ERR_CLOSED) {
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "this node has no quorum or has not caught up, so its "
                       "backup could be incomplete; use another node, or retry "
                       "when this one serves clients");
        return;
    }
    if (e->rc == ERR_NOSPACE) {
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "this node's disk is full, so it cannot write the "
                       "checkpoint for a backup; free up disk space, or use "
                       "another node");
        return;
    }
    if (e->rc != 0 || q->http->exporting != NULL) {
        refuse_second(q);
        return;
    }
    await_stream(q, j);
}

static void export_drop(struct job *j)
{
    struct export_job *e = (struct export_job *)j;
    if (e->here >= 0) {
        (void)close(e->here); /* unused */
    }
    if (e->there >= 0) {
        (void)close(e->there);
    }
}

void api_data_export(struct request *q)
{
    int pair[2];
    if (q->client == NULL || q->head) {
        request_error(q, 400, "BAD_REQUEST",
                      "request the backup directly from this node with POST");
        return;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0,
                   pair) != 0) {
        request_refuse(q, REASON_SERVER_UNAVAILABLE,
                       "cannot start the backup: %s", strerror(errno));
        return;
    }
    struct export_job *e = mem_zalloc(1, sizeof *e);
    e->here = pair[0];
    e->there = pair[1];
    e->until_ms = clock_boot_ms() + CATCH_UP_MS;
    e->job.drop = export_drop;
    job_cluster(q->http, q, &e->job, export_run, export_done);
}
