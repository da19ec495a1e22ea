#include "admin/http/monitoring/findings/finding.h"

#include "base/mem.h"
#include "base/text.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#define PLACEHOLDER "NAME"

__attribute__((format(printf, 2, 0))) static void
put_text(struct buf *out, const char *fmt, va_list args)
{
    char text[FINDING_TEXT_SIZE];
    (void)vsnprintf(text, sizeof text, fmt, args);
    text_escape(out, bytes_str(text));
}

static char *name_of(enum alarm_kind kind, const char *label)
{
    return mem_printf("%s%s%s", alarm_kinds[kind].name,
                      label[0] != '\0' ? "/" : "", label);
}

bool findings_have_reserve(const struct findings *all, struct bytes tenant,
                           enum alarm_kind kind, enum severity severity)
{
    if (tenant.len == 0 ||
        all->reserved[kind][severity] == FINDINGS_RESERVED_MAX) {
        return false;
    }
    unsigned left = FINDINGS_RESERVED_PER_TENANT;
    for (const struct finding *f = all->first; f != NULL && left > 0;
         f = f->next) {
        left -= f->kind == kind && f->severity == severity &&
                bytes_equal(buf_bytes(&f->tenant), tenant);
    }
    return left > 0;
}

static struct finding *append(struct findings *all, struct bytes tenant,
                              enum alarm_kind kind, enum severity severity)
{
    assert((unsigned)kind < ALARM_KINDS && (unsigned)severity < SEVERITIES);
    if (findings_have_reserve(all, tenant, kind, severity)) {
        all->reserved[kind][severity]++;
    } else if (all->counts[kind][severity] < alarm_kinds[kind].limit) {
        all->counts[kind][severity]++;
    } else {
        return NULL;
    }
    struct finding *f = mem_zalloc(1, sizeof *f);
    f->kind = kind;
    f->severity = severity;
    buf_add(&f->tenant, tenant.p, tenant.len);
    *(all->last != NULL ? &all->last->next : &all->first) = f;
    all->last = f;
    return f;
}

__attribute__((format(printf, 3, 0))) static void
describe(struct finding *f, struct bytes subject, const char *fmt, va_list args)
{
    if (f != NULL) {
        finding_set_label(f, LOG_TEXT(subject.p, subject.len));
        finding_set_object(f, f->object, subject);
        put_text(&f->summary, fmt, args);
    }
}

struct finding *findings_add(struct findings *all, enum alarm_kind kind,
                             struct bytes subject, const char *fmt, ...)
{
    struct finding *f =
        append(all, NO_TENANT, kind, alarm_kinds[kind].severity);
    va_list args;
    va_start(args, fmt);
    describe(f, subject, fmt, args);
    va_end(args);
    return f;
}

struct finding *findings_add_as(struct findings *all, enum alarm_kind kind,
                                enum severity severity, struct bytes subject,
                                const char *fmt, ...)
{
    struct finding *f = append(all, NO_TENANT, kind, severity);
    va_list args;
    va_start(args, fmt);
    describe(f, subject, fmt, args);
    va_end(args);
    return f;
}

struct finding *findings_add_for(struct findings *all, struct bytes tenant,
                                 enum alarm_kind kind, enum severity severity,
                                 struct bytes subject, const char *fmt, ...)
{
    struct finding *f = append(all, tenant, kind, severity);
    va_list args;
    va_start(args, fmt);
    describe(f, subject, fmt, args);
    va_end(args);
    return f;
}

void findings_add_error(struct findings *all, struct bytes tenant,
                        enum alarm_kind kind, struct bytes subject,
                        const char *error)
{
    const char *end = strrchr(error, ';');
    end = end != NULL ? end : error + strlen(error);
    struct finding *f =
        findings_add_for(all, tenant, kind, alarm_kinds[kind].severity, subject,
                         "%.*s", (int)(end - error), error);
    finding_advise(f, "%s", end + strspn(end, "; "));
}

void findings_copy(struct findings *to, const struct findings *from)
{
    for (const struct finding *f = from->first; f != NULL; f = f->next) {
        struct finding *copy =
            append(to, buf_bytes(&f->tenant), f->kind, f->severity);
        if (copy != NULL) {
            copy->name = mem_strdup(f->name);
            buf_add(&copy->summary, f->summary.data, f->summary.len);
            buf_add(&copy->remedy, f->remedy.data, f->remedy.len);
            buf_add(&copy->commands, f->commands.data, f->commands.len);
            buf_add(&copy->causes, f->causes.data, f->causes.len);
            buf_add(&copy->viewers, f->viewers.data, f->viewers.len);
            finding_set_object(copy, f->object, buf_bytes(&f->object_name));
            copy->object_is_gone = f->object_is_gone;
        }
    }
}

void findings_move(struct findings *to, struct findings *from)
{
    findings_close(to);
    *to = *from;
    *from = (struct findings){0};
}

void findings_close(struct findings *all)
{
    while (all->first != NULL) {
        struct finding *f = all->first;
        all->first = f->next;
        mem_free(f->name);
        buf_close(&f->summary);
        buf_close(&f->remedy);
        buf_close(&f->commands);
        buf_close(&f->causes);
        buf_close(&f->object_name);
        buf_close(&f->tenant);
        buf_close(&f->viewers);
        mem_free(f);
    }
    *all = (struct findings){0};
}

void finding_set_label(struct finding *f, const char *label)
{
    if (f != NULL) {
        mem_free(f->name);
        f->name = name_of(f->kind, label);
        finding_set_object(f, alarm_kinds[f->kind].object, bytes_str(label));
    }
}

void finding_set_object(struct finding *f, enum alarm_object object,
                        struct bytes name)
{
    if (f != NULL) {
        f->object = object;
        buf_clear(&f->object_name);
        buf_add(&f->object_name, name.p, name.len);
    }
}

void finding_advise(struct finding *f, const char *fmt, ...)
{
    if (f == NULL) {
        return;
    }
    buf_add_str(&f->remedy, f->remedy.len > 0 ? "; " : "");
    va_list args;
    va_start(args, fmt);
    put_text(&f->remedy, fmt, args);
    va_end(args);
}

static bool is_runnable(struct bytes command)
{
    return command.len < FINDING_TEXT_SIZE - 1 &&
           memmem(command.p, command.len, " " PLACEHOLDER,
                  strlen(" " PLACEHOLDER)) == NULL;
}

void finding_command(struct finding *f, const char *fmt, ...)
{
    if (f == NULL) {
        return;
    }
    assert(f->remedy.len > 0);
    buf_add_str(&f->remedy, ": ");
    size_t start = f->remedy.len;
    va_list args;
    va_start(args, fmt);
    put_text(&f->remedy, fmt, args);
    va_end(args);
    struct bytes command =
        bytes_of(f->remedy.data + start, f->remedy.len - start);
    if (is_runnable(command)) {
        buf_add_blob(&f->commands, command);
    }
}

void finding_caused_by(struct finding *f, enum alarm_kind kind,
                       struct bytes subject)
{
    if (f != NULL) {
        char *name = name_of(kind, LOG_TEXT(subject.p, subject.len));
        buf_add_blob(&f->causes, bytes_str(name));
        mem_free(name);
    }
}

const char *shell_word(char out[SHELL_WORD_SIZE], struct bytes name)
{
    if (name.len == 0 || name.p[0] == '-') {
        return PLACEHOLDER;
    }
    size_t used = 0;
    out[used++] = '\'';
    for (size_t at = 0; at < name.len;) {
        size_t len = text_printable(name.p + at, name.len - at);
        struct bytes part = name.p[at] == '\'' ? bytes_str("'\\''")
                                               : bytes_of(name.p + at, len);
        if (len == 0 || used + part.len + sizeof "'" > SHELL_WORD_SIZE) {
            return PLACEHOLDER;
        }
        memcpy(out + used, part.p, part.len);
        used += part.len;
        at += len;
    }
    memcpy(out + used, "'", sizeof "'");
    return out;
}
