#include "broker/bridge/link.h"

#include "base/bytes.h"
#include "broker/bridge/ocsp.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <stdio.h>
#include <strings.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

/* ---- TLS */
/* Describes and clears the thread's oldest OpenSSL error. */
static const char *openssl_error(const char *fallback)
{
    unsigned long code = ERR_get_error();
    const char *text = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code))
                                              : ERR_reason_error_string(code);
    ERR_clear_error();
    return code != 0 && text != NULL ? text : fallback;
}

static unsigned psk_of(SSL *ssl, const char *hint, char *identity,
                       unsigned identity_size, unsigned char *key,
                       unsigned key_size)
{
    const struct link_tls *tls = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    size_t size = 0;
    if (strlen(tls->identity) >= identity_size ||
        OPENSSL_hexstr2buf_ex(key, key_size, &size, tls->psk, '\0') != 1) {
        return 0;
    }
    memcpy(identity, tls->identity, strlen(tls->identity) + 1);
    return (unsigned)size;
}

static bool set_trust(SSL_CTX *c, const struct link_tls *tls)
{
    SSL_CTX_set_verify(c, SSL_VERIFY_PEER, NULL);
    return (!tls->system_certs || SSL_CTX_set_default_verify_paths(c) == 1) &&
           ((tls->cafile == NULL && tls->capath == NULL) ||
            SSL_CTX_load_verify_locations(c, tls->cafile, tls->capath) == 1);
}

static bool set_own(SSL_CTX *c, const struct link_tls *tls)
{
    return tls->certfile == NULL ||
           (SSL_CTX_use_certificate_chain_file(c, tls->certfile) == 1 &&
            tls->keyfile != NULL &&
            SSL_CTX_use_PrivateKey_file(c, tls->keyfile, SSL_FILETYPE_PEM) ==
                1);
}

static bool set_manner(SSL_CTX *c, const struct link_tls *tls)
{
    bool latest =
        tls->version != NULL && strcasecmp(tls->version, "tlsv1.3") == 0;
    uint8_t alpn[256];
    size_t size = tls->alpn != NULL ? strlen(tls->alpn) : 0;
    if (size > 255 || SSL_CTX_set_min_proto_version(
                          c, latest ? TLS1_3_VERSION : TLS1_2_VERSION) != 1) {
        return false;
    }
    alpn[0] = (uint8_t)size;
    memcpy(alpn + 1, size > 0 ? tls->alpn : "", size);
    return (size == 0 ||
            SSL_CTX_set_alpn_protos(c, alpn, (unsigned)size + 1) == 0) &&
           (tls->ciphers == NULL ||
            SSL_CTX_set_cipher_list(c, tls->ciphers) == 1) &&
           (tls->ciphersuites == NULL ||
            SSL_CTX_set_ciphersuites(c, tls->ciphersuites) == 1);
}

struct ssl_ctx_st *link_context(const struct link_tls *tls, char *error,
                                size_t error_size)
{
    SSL_CTX *c = SSL_CTX_new(TLS_client_method());
    const char *what = c == NULL            ? "OpenSSL"
                       : !set_trust(c, tls) ? "bridge_cafile or bridge_capath"
                       : !set_own(c, tls) ? "bridge_certfile or bridge_keyfile"
                       : !set_manner(c, tls) ? "bridge_ciphers or bridge_alpn"
                                             : NULL;
    if (what != NULL) {
        (void)snprintf(error, error_size, "cannot use %s: %s", what,
                       openssl_error("the value is missing or invalid"));
        SSL_CTX_free(c);
        return NULL;
    }
    if (tls->require_ocsp) {
        SSL_CTX_set_tlsext_status_type(c, TLSEXT_STATUSTYPE_ocsp);
    }
    if (tls->identity != NULL) {
        SSL_CTX_set_app_data(c, (void *)(uintptr_t)tls);
        SSL_CTX_set_psk_client_callback(c, psk_of);
    }
    SSL_CTX_set_mode(c, SSL_MODE_ENABLE_PARTIAL_WRITE |
                            SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    return c;
}

static bool begin_tls(struct link *l, const char *host, SSL_CTX *context,
                      bool check_name)
{
    struct in6_addr address;
    bool is_address = inet_pton(AF_INET, host, &address) == 1 ||
                      inet_pton(AF_INET6, host, &address) == 1;
    l->ssl = SSL_new(context);
    if (l->ssl == NULL || SSL_set_fd(l->ssl, l->fd) != 1) {
        return false;
    }
    SSL_set_connect_state(l->ssl);
    if (check_name && is_address &&
        X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(l->ssl), host) != 1) {
        return false;
    }
    return is_address ||
           (SSL_set_tlsext_host_name(l->ssl, host) == 1 &&
            (!check_name || X509_VERIFY_PARAM_set1_host(SSL_get0_param(l->ssl),
                                                        host, 0) == 1));
}

/* ---- connecting */
static bool bind_to(int fd, int family, const char *address)
{
    struct addrinfo *local = NULL;
    const struct addrinfo hints = {.ai_family = family,
                                   .ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICHOST};
    if (getaddrinfo(address, NULL, &hints, &local) != 0) {
        return false;
    }
    bool bound = bind(fd, local->ai_addr, local->ai_addrlen) == 0;
    freeaddrinfo(local);
    return bound;
}

static const char *connect_to(struct link *l, const struct sockaddr *address,
                              socklen_t size, const char *bind_address)
{
    int on = 1;
    l->fd = socket(address->sa_family,
                   SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (l->fd < 0) {
        return strerror(errno);
    }
    if (address->sa_family != AF_UNIX) {
        (void)setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    }
    if (bind_address != NULL &&
        !bind_to(l->fd, address->sa_family, bind_address)) {
        link_close(l);
        return "cannot bind to bridge_bind_address";
    }
    if (connect(l->fd, address, size) != 0 && errno != EINPROGRESS) {
        const char *why = strerror(errno);
        link_close(l);
        return why;
    }
    return NULL;
}

static const char *connect_unix(struct link *l, const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address.sun_path) {
        return "the socket path is too long; use a shorter "
               "persistence_location";
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    return connect_to(l, (struct sockaddr *)&address, sizeof address, NULL);
}

const char *link_open(struct link *l, const struct link_target *to)
{
    struct addrinfo *found = NULL;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_ADDRCONFIG};
    *l = (struct link){.fd = -1};
    if (to->host[0] == '/') {
        return connect_unix(l, to->host);
    }
    int rc = getaddrinfo(to->host, to->port, &hints, &found);
    if (rc != 0) {
        return gai_strerror(rc);
    }
    unsigned choices = 0;
    const struct addrinfo *chosen = found;
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        chosen = choices++ == to->choice ? a : chosen;
    }
    const char *why =
        connect_to(l, chosen->ai_addr, chosen->ai_addrlen, to->bind_address);
    freeaddrinfo(found);
    if (why == NULL && to->context != NULL &&
        !begin_tls(l, to->host, to->context, to->check_name)) {
        link_close(l);
        why = "cannot set up TLS";
    }
    l->choices = choices;
    return why;
}

void link_close(struct link *l)
{
    SSL_free(l->ssl);
    ERR_clear_error();
    if (l->fd >= 0) {
        (void)close(l->fd);
    }
    *l = (struct link){.fd = -1};
}

/* What a call of OpenSSL's came to. */
static int tls_result(struct link *l, int rc)
{
    int error = SSL_get_error(l->ssl, rc);
    l->wants = error == SSL_ERROR_WANT_WRITE ? POLLOUT : POLLIN;
    return rc > 0                          ? rc
           : error == SSL_ERROR_WANT_WRITE ? 0
           : error == SSL_ERROR_WANT_READ  ? 0
                                           : -1;
}

static int step_handshake(struct link *l)
{
    ERR_clear_error(); /* SSL_get_error() looks at the queue */
    int rc = tls_result(l, SSL_do_handshake(l->ssl));
    long verified = SSL_get_verify_result(l->ssl);
    if (rc < 0) {
        l->error = verified != X509_V_OK
                       ? X509_verify_cert_error_string(verified)
                       : openssl_error("the TLS handshake failed");
    } else if (rc > 0 &&
               SSL_get_tlsext_status_type(l->ssl) == TLSEXT_STATUSTYPE_ocsp) {
        l->error = ocsp_check(l->ssl);
        rc = l->error != NULL ? -1 : rc;
    }
    return rc;
}

int link_step(struct link *l)
{
    struct pollfd p = {.fd = l->fd, .events = POLLOUT};
    int error = 0;
    socklen_t size = sizeof error;
    if (l->fd < 0) {
        l->error = "not connected";
        return -1;
    }
    if (!l->connected) {
        if (poll(&p, 1, 0) == 0) {
            l->wants = POLLOUT;
            return 0;
        }
        if (getsockopt(l->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 ||
            error != 0) {
            l->error = strerror(error != 0 ? error : errno);
            return -1;
        }
        l->connected = true;
    }
    if (!l->ready && l->ssl != NULL) {
        int rc = step_handshake(l);
        if (rc <= 0) {
            return rc;
        }
    }
    l->ready = true;
    l->wants = POLLIN;
    return 1;
}

static ssize_t plain_result(ssize_t n)
{
    return n > 0 ? n : n < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

ssize_t link_read(struct link *l, void *to, size_t size)
{
    return l->ssl != NULL ? tls_result(l, SSL_read(l->ssl, to, (int)size))
                          : plain_result(recv(l->fd, to, size, 0));
}

ssize_t link_write(struct link *l, const void *from, size_t size)
{
    int most = size < INT32_MAX ? (int)size : INT32_MAX;
    return l->ssl != NULL ? tls_result(l, SSL_write(l->ssl, from, most))
                          : plain_result(send(l->fd, from, size, MSG_NOSIGNAL));
}

size_t link_unsent(const struct link *l)
{
    int bytes = 0;
    return ioctl(l->fd, TIOCOUTQ, &bytes) == 0 ? (size_t)bytes : 0;
}

bool link_pending(const struct link *l)
{
    return l->ssl != NULL && l->ready && SSL_has_pending(l->ssl) == 1;
}
