#include "plugins/kit/endpoint.h"

#include <curl/curl.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/x509_vfy.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CERTIFIED_CONNECTION_S 60L

static bool has_certificates(const char *path)
{
    X509_STORE *store = X509_STORE_new();
    bool loaded = store != NULL && X509_STORE_load_file(store, path) == 1;
    X509_STORE_free(store);
    ERR_clear_error();
    return loaded;
}

static bool is_proxy_url(const char *text)
{
    CURLU *url = curl_url();
    bool valid = url != NULL &&
                 curl_url_set(url, CURLUPART_URL, text,
                              CURLU_NON_SUPPORT_SCHEME | CURLU_GUESS_SCHEME) ==
                     CURLUE_OK;
    curl_url_cleanup(url);
    return valid;
}

static void report_ignored_proxy(const struct avocet_host *host)
{
    static const char *const names[] = {
        "http_proxy", "https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = getenv(names[i]);
        if (value != NULL && value[0] != '\0') {
            char line[128];
            (void)snprintf(line, sizeof line,
                           "the environment variable %s is ignored; set "
                           "plugin_opt_proxy to use a proxy",
                           names[i]);
            host->log(host, AVOCET_LOG_NOTICE, line);
            return;
        }
    }
}

int endpoint_check(const struct endpoint_options *o,
                   const struct avocet_host *host, const char *plugin,
                   char *error, size_t error_size)
{
    const char *const files[][2] = {{"cafile", o->cafile},
                                    {"certfile", o->certfile},
                                    {"keyfile", o->keyfile}};
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (files[i][1] != NULL && access(files[i][1], R_OK) != 0) {
            (void)snprintf(error, error_size, "%s: cannot read %s %s: %s",
                           plugin, files[i][0], files[i][1], strerror(errno));
            return -1;
        }
    }
    if (o->cafile != NULL && !has_certificates(o->cafile)) {
        (void)snprintf(error, error_size,
                       "%s: cafile %s contains no PEM certificate", plugin,
                       o->cafile);
        return -1;
    }
    if (o->keyfile != NULL && o->certfile == NULL) {
        host->log(host, AVOCET_LOG_WARNING,
                  "keyfile has no effect without certfile");
    }
    if (o->proxy == NULL) {
        report_ignored_proxy(host);
    } else if (!is_proxy_url(o->proxy)) {
        /* The value may contain a password. */
        (void)snprintf(error, error_size,
                       "%s: proxy must be a URL such as http://HOST:3128",
                       plugin);
        return -1;
    }
    return 0;
}

/* libcurl does not report the end of a stream. So a body without a length may
 * be cut off, and does not count. */
static bool has_whole_http2_response(CURL *curl)
{
    enum { OK = 200, NO_CONTENT = 204 };
    long version = 0;
    long status = 0;
    curl_off_t length = -1;
    curl_off_t received = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_HTTP_VERSION, &version);
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
    (void)curl_easy_getinfo(curl, CURLINFO_SIZE_DOWNLOAD_T, &received);
    return version == CURL_HTTP_VERSION_2_0 && status >= OK &&
           (status == NO_CONTENT || length == received);
}

bool endpoint_is_answered_early(void *curl)
{
    curl_off_t length = 0;
    curl_off_t sent = 0;
    (void)curl_easy_getinfo(curl, CURLINFO_CONTENT_LENGTH_UPLOAD_T, &length);
    (void)curl_easy_getinfo(curl, CURLINFO_SIZE_UPLOAD_T, &sent);
    return sent < length && has_whole_http2_response(curl);
}

CURLcode endpoint_result(void *curl, CURLcode code)
{
    bool upload_ended = code == CURLE_HTTP2_STREAM ||
                        code == CURLE_SEND_ERROR ||
                        code == CURLE_ABORTED_BY_CALLBACK;
    return upload_ended && has_whole_http2_response(curl) ? CURLE_OK : code;
}

static int on_progress(void *curl, curl_off_t length, curl_off_t received,
                       curl_off_t upload_length, curl_off_t sent)
{
    return endpoint_is_answered_early(curl) ? 1 : 0;
}

void endpoint_apply(const struct endpoint_options *o, void *curl)
{
    curl_easy_reset(curl);
    /* A User-Agent among the request's headers replaces this one. */
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "Avocet/" AVOCET_VERSION);
    curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)o->timeout_ms);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, curl);
    /* On a timeout, do not wait for libcurl's resolver thread. */
    curl_easy_setopt(curl, CURLOPT_QUICK_EXIT, 1L);
    /* Empty strings override http_proxy, no_proxy and the like. */
    curl_easy_setopt(curl, CURLOPT_PROXY, o->proxy != NULL ? o->proxy : "");
    curl_easy_setopt(curl, CURLOPT_NOPROXY, "");
    if (o->cafile != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, o->cafile);
        /* libcurl would otherwise also trust its built-in CA directory. */
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
        /* It would also ignore a change of the file for 24 hours. */
        curl_easy_setopt(curl, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    } else {
        /* libcurl does not read this variable: see base/tls/ca_store.h. */
        const char *bundle = getenv("SSL_CERT_FILE");
        if (bundle != NULL && access(bundle, R_OK) == 0) {
            curl_easy_setopt(curl, CURLOPT_CAINFO, bundle);
        }
    }
    if (o->certfile != NULL) {
        curl_easy_setopt(curl, CURLOPT_SSLCERT, o->certfile);
        curl_easy_setopt(curl, CURLOPT_SSLKEY, o->keyfile);
        /* The certificate may be renewed. A resumed TLS session and an open
         * connection would both keep the old one. */
        curl_easy_setopt(curl, CURLOPT_SSL_SESSIONID_CACHE, 0L);
        curl_easy_setopt(curl, CURLOPT_MAXLIFETIME_CONN,
                         CERTIFIED_CONNECTION_S);
    }
}
