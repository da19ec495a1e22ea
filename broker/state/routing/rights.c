/* What is published although its publisher is not there: wills and delayed
 * messages. Whoever proposes the command that lets them out asks for each of
 * them, as its state has them, and the command carries the answers: answers
 * depend on a node's files, on other servers and on time, so apply must not
 * ask. What changed between the question and the command's place in the log is
 * not named in it, and stays where it is until it was asked about. */
#include "broker/state/routing/rights.h"

void machine_rights_begin(struct machine *m, const struct command_rights *r)
{
    m->rights =
        (struct machine_rights){.asked = r->asked, .rest = reader_of(r->list)};
}

void machine_rights_end(struct machine *m)
{
    m->rights = (struct machine_rights){0};
}

static enum machine_right right_in(const struct command_right *right)
{
    return right->allowed ? RIGHT_ALLOWED : RIGHT_REFUSED;
}

enum machine_right machine_right_of(struct machine *m, uint64_t id)
{
    struct machine_rights *have = &m->rights;
    if (!have->asked) {
        return RIGHT_ALLOWED;
    }
    if (have->last.id == id) {
        return right_in(&have->last);
    }
    struct reader rest = have->rest;
    struct command_right right;
    while (command_right_next(&rest, &right)) {
        if (right.id == id) {
            have->rest = rest;
            have->last = right;
            return right_in(&right);
        }
    }
    return RIGHT_UNKNOWN;
}

bool machine_will_unknown(struct machine *m, const struct session *s)
{
    return s->will != NULL &&
           machine_right_of(m, s->will->row.key) == RIGHT_UNKNOWN;
}
