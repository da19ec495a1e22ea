/* Unknown option names: the error suggests the nearest valid one. */
#include "broker/config/parser.h"

#include "base/log.h"

#include <string.h>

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

void config_option_refuse(struct config_parser *p)
{
    const char *name = p->option;
    size_t len = strcspn(name, "=");
    if (name[len] == '=') { /* the rest may be a secret */
        config_complain(
            p, "%s: separate the name and the value with a space, not with '='",
            LOG_TEXT(name, len));
        return;
    }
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
        config_complain(p, "unknown option '%s': did you mean %s?",
                        LOG_TEXT(name, len), nearest);
    } else {
        config_complain(p, "unknown option '%s'", LOG_TEXT(name, len));
    }
}
