/* What a check has found to be wrong now. A finding that persists becomes an
 * alarm; see alarms.h.
 *
 * The role monitor, the log and $SYS all show these texts, so they must not
 * contain payloads, or what another service answered to one.
 *
 * Owner: one thread at a time, so a job may carry a list between threads. */
#ifndef ADMIN_HTTP_MONITORING_FINDINGS_FINDING_H
#define ADMIN_HTTP_MONITORING_FINDINGS_FINDING_H

#include "admin/http/monitoring/findings/kinds.h"
#include "base/log.h"

#define FINDING_TEXT_SIZE 1536U /* a longer summary or step is truncated */
#define SHELL_WORD_SIZE   512U

/* A tenant's first findings of a kind and severity do not count towards the
 * kind's limit, so that another tenant's cannot displace them. */
#define FINDINGS_RESERVED_PER_TENANT 2U
#define FINDINGS_RESERVED_MAX        128U /* for all tenants together */

#define NO_SUBJECT ((struct bytes){0})
#define NO_TENANT  ((struct bytes){0})

struct finding {
    struct finding *next;
    enum alarm_kind kind;
    enum severity severity;
    /* These texts are safe to display. */
    char *name; /* "KIND" or "KIND/SUBJECT" */
    struct buf summary, remedy;
    struct buf commands, causes; /* blobs */
    /* checks/owners.h derives the declared tenant from the object. */
    enum alarm_object object;
    struct buf object_name; /* not escaped */
    struct buf tenant;      /* empty: none */
    struct buf viewers;     /* blobs: the tenants that see it */
    bool object_is_gone;    /* so the alarm keeps its tenants */
};

/* Zero-initialised is valid, and the struct may be moved. */
struct findings {
    struct finding *first, *last;
    uint16_t counts[ALARM_KINDS][SEVERITIES];
    uint16_t reserved[ALARM_KINDS][SEVERITIES];
};

/* Has this declared tenant a reserved place left? */
bool findings_have_reserve(const struct findings *all, struct bytes tenant,
                           enum alarm_kind kind, enum severity severity);

/* Adds a finding with a short summary. `subject` is the unescaped name of a
 * group, client or node, or NO_SUBJECT. Of several findings with one name, the
 * last of the most severe counts. Returns NULL at the kind's limit, which all
 * finding_*() functions accept. */
struct finding *findings_add(struct findings *all, enum alarm_kind kind,
                             struct bytes subject, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
/* The same, for a kind whose severity depends on the case. */
struct finding *findings_add_as(struct findings *all, enum alarm_kind kind,
                                enum severity severity, struct bytes subject,
                                const char *fmt, ...)
    __attribute__((format(printf, 5, 6)));
/* The same, and it may use a reserved place of `tenant`, which is a declared
 * tenant or NO_TENANT. */
struct finding *findings_add_for(struct findings *all, struct bytes tenant,
                                 enum alarm_kind kind, enum severity severity,
                                 struct bytes subject, const char *fmt, ...)
    __attribute__((format(printf, 6, 7)));
/* Adds another module's error message of the form "SUMMARY; REMEDY". */
void findings_add_error(struct findings *all, struct bytes tenant,
                        enum alarm_kind kind, struct bytes subject,
                        const char *error);
/* Appends copies, up to each kind's limit. */
void findings_copy(struct findings *to, const struct findings *from);
/* Closes `to`, and leaves `from` empty. */
void findings_move(struct findings *to, struct findings *from);
void findings_close(struct findings *all);

/* Sets a subject that is escaped already, such as a tenant's label. */
void finding_set_label(struct finding *f, const char *label);
/* Names the object that it concerns, if that is not its subject. */
void finding_set_object(struct finding *f, enum alarm_object object,
                        struct bytes name);
/* Appends a step to the remedy. */
void finding_advise(struct finding *f, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
/* Ends the last step with a shell command, which must run as it is printed.
 * Pass names through SHELL_WORD(). It must not drop messages: offer its dry
 * run. A last resort, or a command with a placeholder, belongs in the step's
 * text instead. */
void finding_command(struct finding *f, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));
/* While that alarm is active and at least as severe, it is shown instead. */
void finding_caused_by(struct finding *f, enum alarm_kind kind,
                       struct bytes subject);

/* Quotes a name for a POSIX shell. A name that is too long, cannot be displayed
 * or looks like an option gives the placeholder NAME, and finding_command()
 * then does not list the command as runnable. */
const char *shell_word(char out[SHELL_WORD_SIZE], struct bytes name);
#define SHELL_WORD(name) shell_word((char[SHELL_WORD_SIZE]){0}, name)

#endif
