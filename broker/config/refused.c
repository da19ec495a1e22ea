/* Names that are no options here: Mosquitto's that Avocet does not have, each
 * with what to do instead, and misspelt ones with the nearest that is right. */
#include "broker/config/parser.h"

#include <string.h>

static const struct {
    const char *name;
    const char *why;
} refused[] = {
    {"clientid_prefixes", "let an acl_file or a plugin decide by client id"},
    {"http_dir", "the HTTP interface is at admin_listener HOST:PORT"},
    {"tls_engine", "give the private key in a file, keyfile"},
    {"tls_engine_kpass_sha1", "give the private key in a file, keyfile"},
};

enum { TYPOS_MAX = 4 };

/* Edit distance, for "did you mean"; above TYPOS_MAX no more is said than
 * that, so that a file of nonsense is refused at once. */
static unsigned distance(const char *a, const char *b)
{
    unsigned row[64];
    size_t n = strlen(b);
    if (n >= 64 || strlen(a) >= 64) {
        return 64;
    }
    for (size_t j = 0; j <= n; j++) {
        row[j] = (unsigned)j;
    }
    for (size_t i = 1; a[i - 1] != '\0'; i++) {
        unsigned diagonal = row[0];
        row[0] = (unsigned)i;
        unsigned least = row[0]; /* it never gets less from row to row */
        for (size_t j = 1; j <= n; j++) {
            unsigned best = diagonal + (a[i - 1] != b[j - 1]);
            diagonal = row[j];
            best = row[j] + 1 < best ? row[j] + 1 : best;
            row[j] = row[j - 1] + 1 < best ? row[j - 1] + 1 : best;
            least = row[j] < least ? row[j] : least;
        }
        if (least > TYPOS_MAX) {
            return least;
        }
    }
    return row[n];
}

static void refuse_unknown(struct config_parser *p)
{
    const char *name = p->option;
    const char *nearest = NULL;
    unsigned best = TYPOS_MAX + 1;
    for (size_t i = 0; i < config_option_count; i++) {
        unsigned d = distance(name, config_options[i].name);
        if (d < best) {
            best = d;
            nearest = config_options[i].name;
        }
    }
    if (nearest != NULL && (size_t)best * 2 <= strlen(name)) {
        config_complain(p, "unknown option '%s': did you mean %s?", name,
                        nearest);
    } else {
        config_complain(p, "unknown option '%s'", name);
    }
}

void config_option_refuse(struct config_parser *p)
{
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        if (strcmp(refused[i].name, p->option) == 0) {
            config_complain(p, "%s is not supported: %s", p->option,
                            refused[i].why);
            return;
        }
    }
    refuse_unknown(p);
}
