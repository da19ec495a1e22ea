#include "admin/avocetctl/definitions/definitions.h"

#include "admin/avocetctl/definitions/conflicts.h"
#include "admin/avocetctl/format.h"
#include "admin/avocetctl/import/console.h"
#include "admin/avocetctl/tenants/lost_access.h"
#include "admin/json/reply.h"
#include "base/mem.h"
#include "plugins/sinks/common/decimals.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define FILE_BYTES_MAX (64U << 20)

struct plan {
    const struct control *control;
    json_t *file;
    struct section sections[SECTIONS];
    bool applies;
    json_t *steps;  /* those that were reported */
    json_t *losses; /* lost_access_find() */
};

static void plan_init(struct plan *p, const struct control *c)
{
    *p = (struct plan){.control = c, .steps = json_array()};
    for (enum section_id id = 0; id < SECTIONS; id++) {
        p->sections[id] = (struct section){
            .id = id, .stored = json_object(), .changes = json_object()};
    }
}

static void plan_close(struct plan *p)
{
    for (enum section_id id = 0; id < SECTIONS; id++) {
        json_decref(p->sections[id].stored);
        json_decref(p->sections[id].changes);
    }
    json_decref(p->file);
    json_decref(p->steps);
    json_decref(p->losses);
}

/* ---- reading and checking */

static int read_file(struct plan *p, const char *path)
{
    struct buf text = {0};
    json_error_t error;
    if (console_read_text(&text, path, FILE_BYTES_MAX) != DONE) {
        buf_close(&text);
        return FAILED;
    }
    p->file = json_loadb(text.len > 0 ? (const char *)text.data : "", text.len,
                         JSON_REJECT_DUPLICATES, &error);
    buf_close(&text);
    if (p->file == NULL) {
        return control_error("%s is not valid JSON: line %d, column %d: %s",
                             path, error.line, error.column,
                             json_error_cause(&error));
    }
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(p->file, name, value)
    {
        enum section_id id = 0;
        while (id < SECTIONS && strcmp(section_name(id), name) != 0) {
            id++;
        }
        if (id == SECTIONS) {
            return control_error("unknown section '%s'; use options, tenants, "
                                 "rules, streams, sinks or policies",
                                 name);
        }
        if (!json_is_object(value)) {
            return control_error("the section %s must be an object of names "
                                 "and their definitions",
                                 name);
        }
        p->sections[id].file = value;
    }
    return json_is_object(p->file)
               ? DONE
               : control_error("%s must contain a JSON object", path);
}

/* Reads the file's sections, or all if there is no file. */
static int read_cluster(struct plan *p)
{
    struct api_reply r;
    int rc = control_call(p->control, "GET", "/cluster", NULL, &r);
    if (rc == DONE && !json_is_true(json_object_get(r.body, "lease"))) {
        rc = control_error("the node has no quorum or has not caught up; use "
                           "another node, or retry");
    }
    api_reply_close(&r);
    for (enum section_id id = 0; rc == DONE && id < SECTIONS; id++) {
        if (p->file == NULL || p->sections[id].file != NULL) {
            rc = section_read(p->control, &p->sections[id]);
        }
    }
    return rc;
}

/* Reports every invalid entry. */
static int check(struct plan *p)
{
    bool valid = true;
    for (enum section_id id = 0; id < SECTIONS; id++) {
        int rc = section_check(p->control, &p->sections[id]);
        if (rc == UNREACHABLE) {
            return rc;
        }
        valid &= rc == DONE;
    }
    return valid ? conflicts_check(p->sections, p->control->prune) : FAILED;
}

static void find_losses(struct plan *p)
{
    const struct section *s = &p->sections[SECTION_TENANTS];
    json_t *after = p->control->prune ? json_object() : json_copy(s->stored);
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(s->file, name, value)
    {
        (void)json_object_set(after, name, section_result(s, name));
    }
    p->losses = lost_access_find(p->control, s->stored, after);
    json_decref(after);
}

/* ---- reporting; it shows only what the node has redacted */

static void print_value(char sign, const char *field, const json_t *value)
{
    if (value != NULL) {
        printf("  %c %s: ", sign, field);
        char *text = decimals_dump(value, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
        (void)fputs(text != NULL ? text : "", stdout);
        mem_free(text);
        putchar('\n');
    }
}

/* Prints the parts of `one` that `other` does not have. */
static void print_side(char sign, json_t *one, const json_t *other)
{
    const char *field = NULL;
    json_t *value = NULL;
    if (!json_is_object(one)) {
        print_value(sign, "value", one);
    }
    json_object_foreach(one, field, value)
    {
        if (!json_equal(value, json_object_get(other, field))) {
            print_value(sign, field, value);
        }
    }
}

static void report(struct plan *p, const struct section *s, const char *name,
                   json_t *after)
{
    json_t *before = json_object_get(s->stored, name);
    const char *action = before == NULL ? "create" : "update";
    action = after == NULL ? "remove" : action;
    json_t *losses =
        s->id == SECTION_TENANTS ? json_object_get(p->losses, name) : NULL;
    json_array_append_new(p->steps,
                          json_pack("{s:s,s:s,s:s,s:O?,s:O?,s:O*}", "action",
                                    action, "section", section_name(s->id),
                                    "name", name, "before", before, "after",
                                    after, "warnings", losses));
    if (p->control->json) {
        return;
    }
    struct buf shown = {0};
    format_escaped(&shown, bytes_str(name));
    printf("%s %s %.*s%s\n", action, section_name(s->id), (int)shown.len,
           shown.data, json_equal(before, after) ? " (a secret differs)" : "");
    buf_close(&shown);
    if (!p->applies) {
        print_side('-', before, after);
        print_side('+', after, before);
    }
    for (size_t i = 0; i < json_array_size(losses); i++) {
        printf("  ! %s\n", json_string_value(json_array_get(losses, i)));
    }
}

/* ---- the steps, in order */

static void report_step(void *ctx, const struct section *s, const char *name)
{
    bool stays = json_object_get(s->file, name) != NULL;
    report(ctx, s, name, stays ? section_result(s, name) : NULL);
}

/* Takes the definitions, which are as for section_store(). */
static int take_steps(struct plan *p, const struct section *s,
                      json_t *definitions)
{
    int rc = DONE;
    const char *name = NULL;
    json_t *value = NULL;
    if (p->applies) {
        rc = section_store(p->control, s, definitions, report_step, p);
    } else {
        json_object_foreach(definitions, name, value)
        {
            report_step(p, s, name);
        }
    }
    json_decref(definitions);
    return rc;
}

static int release_members(const struct plan *p, const struct section *s)
{
    json_t *changes = json_object();
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(s->stored, name, value)
    {
        (void)json_object_set_new(changes, name, conflicts_release(s, name));
    }
    int rc = section_store(p->control, s, changes, NULL, NULL);
    json_decref(changes);
    return rc;
}

static int store_changes(struct plan *p, const struct section *s, bool growing)
{
    json_t *definitions = json_object();
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(s->changes, name, value)
    {
        if ((conflicts_growth(s, name) > 0) == growing) {
            json_object_set(definitions, name, json_object_get(s->file, name));
        }
    }
    return take_steps(p, s, definitions);
}

static int prune(struct plan *p, const struct section *s)
{
    json_t *removals = json_object();
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(s->stored, name, value)
    {
        if (json_object_get(s->file, name) == NULL) {
            json_object_set_new(removals, name, json_null());
        }
    }
    return take_steps(p, s, removals);
}

/* Removals come last, so that a renamed sink or queue misses no message. */
static int run_steps(struct plan *p)
{
    int rc = DONE;
    for (enum section_id id = 0; rc == DONE && id < SECTIONS; id++) {
        const struct section *s = &p->sections[id];
        rc = p->applies && id == SECTION_TENANTS ? release_members(p, s) : DONE;
        rc = rc != DONE ? rc : store_changes(p, s, false);
        rc = rc != DONE ? rc : store_changes(p, s, true);
    }
    for (size_t n = SECTIONS; rc == DONE && p->control->prune && n > 0; n--) {
        rc = prune(p, &p->sections[n - 1]);
    }
    bool same = json_array_size(p->steps) == 0;
    if (p->control->json) {
        control_print_json(p->steps);
    } else if (rc == DONE && same) {
        puts("no changes");
    }
    if (rc != DONE) {
        (void)control_error("the file was applied only in part; run the "
                            "command again to finish");
        return rc;
    }
    return p->applies || same ? DONE : DIFFERENT;
}

static int run(const struct control *c, bool applies)
{
    struct plan p;
    plan_init(&p, c);
    p.applies = applies;
    int rc = read_file(&p, c->words[0]);
    rc = rc != DONE ? rc : read_cluster(&p);
    rc = rc != DONE ? rc : check(&p);
    if (rc == DONE) {
        find_losses(&p);
        rc = run_steps(&p);
    } else if (applies) {
        (void)control_error("nothing was changed");
    }
    plan_close(&p);
    return rc;
}

int definitions_export(const struct control *c)
{
    struct plan p;
    plan_init(&p, c);
    int rc = read_cluster(&p);
    p.file = json_object();
    for (enum section_id id = 0; id < SECTIONS; id++) {
        json_object_set(p.file, section_name(id), p.sections[id].stored);
    }
    if (rc == DONE) {
        control_print_json(p.file);
        if (fflush(stdout) != 0 || ferror(stdout)) {
            rc = control_error("cannot write the definitions: %s",
                               strerror(errno));
        }
    }
    plan_close(&p);
    return rc;
}

int definitions_diff(const struct control *c)
{
    return run(c, false);
}

int definitions_apply(const struct control *c)
{
    return run(c, true);
}
