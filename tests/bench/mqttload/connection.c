/* Opens, reads, writes and closes a TCP or TLS connection. */
#include "tests/bench/mqttload/connection.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#ifndef IP_BIND_ADDRESS_NO_PORT
#define IP_BIND_ADDRESS_NO_PORT 24
#endif

void set_armed(conn *c, bool w)
{
    if (c->armed == (uint8_t)w || c->fd < 0) return;
    struct epoll_event ev = { .events = EPOLLIN | (w ? EPOLLOUT : 0), .data.ptr = c };
    epoll_ctl(c->th->ep, EPOLL_CTL_MOD, c->fd, &ev);
    c->armed = (uint8_t)w;
}

void conn_close(conn *c, bool unexpected)
{
    if (c->fd < 0) return;
    thr *t = c->th;
#ifndef NO_TLS
    if (c->ssl) { SSL_free(c->ssl); c->ssl = NULL; }
#endif
    close(c->fd);
    c->fd = -1;
    if (c->st < ST_READY) {
        t->opening--;
        if (unexpected) ctr_add(&t->connfail, 1);
    } else if (unexpected) {
        ctr_add(&t->disc, 1);
    }
    c->st = ST_CLOSED;
    c->npend = c->olen = c->ooff = 0;
    free(c->out); c->out = NULL; c->ocap = 0;
    free(c->pend); c->pend = NULL; c->cpend = 0;
}

/* returns bytes, 0 = would block, -1 = closed or error */
ssize_t io_read(conn *c, uint8_t *b, size_t n)
{
#ifndef NO_TLS
    if (c->ssl) {
        size_t tot = 0;
        while (tot < n) {
            int want = n - tot > (1u << 30) ? 1 << 30 : (int)(n - tot);
            ERR_clear_error();
            int r = SSL_read(c->ssl, b + tot, want);
            if (r > 0) { tot += (size_t)r; continue; }
            int e = SSL_get_error(c->ssl, r);
            if (e == SSL_ERROR_WANT_READ || e == SSL_ERROR_WANT_WRITE) break;
            return tot ? (ssize_t)tot : -1;
        }
        return (ssize_t)tot;
    }
#endif
    for (;;) {
        ssize_t r = read(c->fd, b, n);
        if (r > 0) return r;
        if (r == 0) return -1;
        if (errno == EINTR) continue;
        return errno == EAGAIN ? 0 : -1;
    }
}

static ssize_t io_write(conn *c, const uint8_t *b, size_t n)
{
#ifndef NO_TLS
    if (c->ssl) {
        size_t tot = 0;
        while (tot < n) {
            ERR_clear_error();
            int r = SSL_write(c->ssl, b + tot, (int)(n - tot));
            if (r > 0) { tot += (size_t)r; continue; }
            int e = SSL_get_error(c->ssl, r);
            if (e == SSL_ERROR_WANT_READ || e == SSL_ERROR_WANT_WRITE) break;
            return -1;
        }
        return (ssize_t)tot;
    }
#endif
    for (;;) {
        ssize_t r = send(c->fd, b, n, MSG_NOSIGNAL);
        if (r >= 0) return r;
        if (errno == EINTR) continue;
        return errno == EAGAIN ? 0 : -1;
    }
}

bool conn_send(conn *c, const uint8_t *b, size_t n)
{
    if (c->fd < 0) return false;
    c->last_tx = c->th->pingnext;      /* coarse; refined by the ping scan */
    ctr_add(&c->th->bytes_tx, n);
    if (!c->olen) {
        ssize_t r = io_write(c, b, n);
        if (r < 0) { conn_close(c, true); return false; }
        if ((size_t)r == n) return true;
        b += r;
        n -= (size_t)r;
    }
    if (c->ooff + c->olen + n > c->ocap) {
        if (c->ooff) { memmove(c->out, c->out + c->ooff, c->olen); c->ooff = 0; }
        if (c->olen + n > c->ocap) {
            c->ocap = (uint32_t)((c->olen + n) * 3 / 2 + 64);
            c->out = xgrow(c->out, c->ocap);
        }
    }
    memcpy(c->out + c->ooff + c->olen, b, n);
    c->olen += (uint32_t)n;
    set_armed(c, true);
    return true;
}

static bool conn_flush(conn *c)
{
    while (c->olen) {
        ssize_t r = io_write(c, c->out + c->ooff, c->olen);
        if (r < 0) { conn_close(c, true); return false; }
        if (r == 0) { set_armed(c, true); return true; }
        c->ooff += (uint32_t)r;
        c->olen -= (uint32_t)r;
    }
    c->ooff = 0;
    if (c->ocap > 4096) { free(c->out); c->out = NULL; c->ocap = 0; }
    return true;
}

static void tls_step(conn *c)
{
#ifndef NO_TLS
    ERR_clear_error();
    int r = SSL_connect(c->ssl);
    if (r == 1) {
        if (SSL_session_reused(c->ssl)) ctr_add(&c->th->resumed, 1);
        set_armed(c, false);
        send_connect(c);
        return;
    }
    int e = SSL_get_error(c->ssl, r);
    if (e == SSL_ERROR_WANT_READ) set_armed(c, false);
    else if (e == SSL_ERROR_WANT_WRITE) set_armed(c, true);
    else {
        if (!cf.quiet) ERR_print_errors_fp(stderr);
        conn_close(c, true);
    }
#else
    (void)c;
#endif
}

void conn_event(conn *c, uint32_t ev)
{
    if (c->fd < 0) return;
    if (c->st == ST_TCP) {
        int err = 0;
        socklen_t l = sizeof err;
        getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &err, &l);
        if (err) { conn_close(c, true); return; }
        if (!(ev & EPOLLOUT)) return;
        set_armed(c, false);
#ifndef NO_TLS
        if (cf.tls) {
            c->st = ST_TLS;
            c->ssl = tls_create(sslctx);
            SSL_set_fd(c->ssl, c->fd);
            if (cf.sni) SSL_set_tlsext_host_name(c->ssl, cf.sni);
            tls_step(c);
            return;
        }
#endif
        send_connect(c);
        return;
    }
    if (c->st == ST_TLS) { tls_step(c); return; }
    if (ev & (EPOLLIN | EPOLLHUP | EPOLLERR)) conn_read(c);
    if (c->fd >= 0 && (ev & EPOLLOUT)) {
        if (c->olen && !conn_flush(c)) return;
        if (!c->olen) {
            bool blast = c->role == R_PUB && cf.qos == 0 && cf.rate <= 0 &&
                         !cf.credit && c->th->phase == PH_RUN;
            if (!blast) set_armed(c, false);
            if (c->role == R_PUB) pump(c);
        }
    }
}

void conn_open(conn *c)
{
    thr *t = c->th;
    t->opening++;
    c->st = ST_TCP;
    c->npend = c->olen = c->ooff = 0;
    c->t0 = now_ns();
    c->fd = socket(c->br->sa.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0) {
        c->st = ST_CLOSED;
        t->opening--;
        ctr_add(&t->connfail, 1);
        return;
    }
    int one = 1;
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    if (cf.sndbuf) setsockopt(c->fd, SOL_SOCKET, SO_SNDBUF, &cf.sndbuf, sizeof(int));
    if (cf.rcvbuf) setsockopt(c->fd, SOL_SOCKET, SO_RCVBUF, &cf.rcvbuf, sizeof(int));
    if (cf.src && c->br->sa.ss_family == AF_INET) {
        uint32_t k = c->idx % cf.src;
        struct sockaddr_in s = { .sin_family = AF_INET };
        s.sin_addr.s_addr = htonl(0x7f010000u + (k / 250) * 256 + 1 + k % 250);
        setsockopt(c->fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof one);
        if (bind(c->fd, (struct sockaddr *)&s, sizeof s) < 0 && !cf.quiet)
            perror("bind");
    }
    if (connect(c->fd, (const struct sockaddr *)&c->br->sa, c->br->len) < 0 &&
        errno != EINPROGRESS) {
        conn_close(c, true);
        return;
    }
    struct epoll_event ev = { .events = EPOLLIN | EPOLLOUT, .data.ptr = c };
    c->armed = 1;
    if (epoll_ctl(t->ep, EPOLL_CTL_ADD, c->fd, &ev) < 0) conn_close(c, true);
}
