#include "broker/certificates.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/expiry.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <string.h>
#include <time.h>

static uint64_t reminded_ms; /* boot ms; 0: not yet */

static int64_t now_s(void)
{
    return (int64_t)(clock_wall_ms() / 1000);
}

/* Of the certificate in the file that ends first; 0: there is none. */
static int64_t end_of(const char *path)
{
    int64_t end = 0;
    FILE *f = fopen(path, "re");
    X509 *cert = NULL;
    while (f != NULL && (cert = PEM_read_X509(f, NULL, NULL, NULL)) != NULL) {
        struct tm tm = {0};
        if (ASN1_TIME_to_tm(X509_get0_notAfter(cert), &tm) == 1) {
            int64_t one = (int64_t)timegm(&tm);
            end = end == 0 || one < end ? one : end;
        }
        X509_free(cert);
    }
    if (f != NULL) {
        (void)fclose(f); /* read only */
    }
    ERR_clear_error(); /* how the last read ended */
    return end;
}

static bool holds_certificates(const struct config_file *f)
{
    return strstr(f->option, "certfile") != NULL ||
           strstr(f->option, "cafile") != NULL ||
           strcmp(f->option, "tls_sni") == 0;
}

static bool is_known(const struct expiry *v, size_t n, const char *name)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(v[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

void certificates_read(const struct config *cfg)
{
    struct expiry *v = mem_zalloc(cfg->file_count + 1, sizeof *v);
    size_t n = 0;
    for (size_t i = 0; i < cfg->file_count; i++) {
        const struct config_file *f = &cfg->files[i];
        int64_t end = holds_certificates(f) && !is_known(v, n, f->path)
                          ? end_of(f->path)
                          : 0;
        if (end != 0) {
            v[n++] = (struct expiry){mem_strdup(f->path), end};
        }
    }
    expiry_set(v, n);
    reminded_ms = 0;
    certificates_remind();
}

static void remind(void *ctx, const struct expiry *e)
{
    int64_t left_s = e->end_s - now_s();
    const char *name = e->name;
    if (left_s <= 0) {
        log_error("tls",
                  "the certificate in %s has expired, so peers that verify it "
                  "cannot connect; renew it and reload",
                  LOG_TEXT(name, strlen(name)));
    } else if (left_s < CERTIFICATES_REMIND_DAYS * EXPIRY_DAY_S) {
        log_warning(
            "tls",
            "the certificate in %s expires in %lld days; renew it and reload",
            LOG_TEXT(name, strlen(name)), (long long)(left_s / EXPIRY_DAY_S));
    }
}

void certificates_remind(void)
{
    uint64_t now_ms = clock_boot_ms();
    if (reminded_ms != 0 && now_ms - reminded_ms < EXPIRY_DAY_S * 1000ull) {
        return;
    }
    reminded_ms = now_ms;
    expiry_each(remind, NULL);
}
