#include "tests/bench/mqttload/report.h"

static int em_depth, em_first = 1;
static void em_key(const char *k)
{
    if (cf.json) {
        printf("%s\"%s\": ", em_first ? "" : ", ", k);
        em_first = 0;
    } else {
        printf("%*s%-22s ", em_depth * 2, "", k);
    }
}
void em_i(const char *k, uint64_t v)
{
    em_key(k);
    printf("%" PRIu64 "%s", v, cf.json ? "" : "\n");
}
void em_f(const char *k, double v)
{
    em_key(k);
    if (v != v || v > 1e300 || v < -1e300) v = 0;
    printf("%.*f%s", v >= 1000 || v <= -1000 ? 0 : v > 0 && v < 1 ? 5 : 3, v, cf.json ? "" : "\n");
}
void em_s(const char *k, const char *v)
{
    em_key(k);
    if (!cf.json) { printf("%s\n", v); return; }
    putchar('"');
    for (; *v; v++) {
        if (*v == '"' || *v == '\\') putchar('\\');
        if ((unsigned char)*v >= 32) putchar(*v);
    }
    putchar('"');
}
void em_hist(const char *k, const hist *h)      /* in microseconds */
{
    if (!h->n) return;
    em_key(k);
    printf(cf.json ? "{\"n\": %" PRIu64 ", \"mean\": %.1f, \"p50\": %.1f, \"p90\": %.1f, "
           "\"p99\": %.1f, \"p99.9\": %.1f, \"max\": %.1f}"
           : "n %" PRIu64 " mean %.1f p50 %.1f p90 %.1f p99 %.1f p99.9 %.1f max %.1f us\n",
           h->n, h->sum / (double)h->n / 1e3, hist_q(h, .5) / 1e3, hist_q(h, .9) / 1e3,
           hist_q(h, .99) / 1e3, hist_q(h, .999) / 1e3, (double)h->max / 1e3);
}

hist *merged(size_t off)
{
    hist *m = xalloc(sizeof *m);
    for (int i = 0; i < cf.threads; i++)
        hist_merge(m, *(hist **)((char *)th_[i] + off));
    return m;
}
