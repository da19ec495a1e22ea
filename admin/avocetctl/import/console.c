#include "admin/avocetctl/import/console.h"

#include "base/io/file.h"
#include "base/text.h"
#include "base/units.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#define CLEAR_LINE "\r\033[K"

static bool progress_shown;

/* ---- input */

int console_read(struct buf *out, const char *path, uint64_t max)
{
    char limit[UNITS_TEXT_SIZE];
    int error = strcmp(path, "-") == 0 ? file_read_fd(out, STDIN_FILENO, max)
                                       : file_read(out, path, max);
    if (error == EFBIG) {
        return control_error("%s is larger than the limit of %s", path,
                             units_format_size(max, limit));
    }
    if (error != 0) {
        return control_error("cannot read %s: %s", path, strerror(error));
    }
    return out->len > 0 ? DONE : control_error("%s is empty", path);
}

int console_read_text(struct buf *out, const char *path, uint64_t max)
{
    struct buf raw = {0};
    int rc = console_read(&raw, path, max);
    if (rc == DONE && text_decode_file(out, buf_bytes(&raw)) != 0) {
        rc = control_error("%s is not valid UTF-16; save it as UTF-8", path);
    }
    buf_close(&raw);
    return rc;
}

/* ---- progress */

void console_progress(const char *format, ...)
{
    if (isatty(STDERR_FILENO) != 1) {
        return;
    }
    va_list arguments;
    va_start(arguments, format);
    (void)fputs(CLEAR_LINE, stderr);
    (void)vfprintf(stderr, format, arguments);
    va_end(arguments);
    progress_shown = true;
}

void console_progress_end(void)
{
    if (progress_shown) {
        (void)fputs(CLEAR_LINE, stderr);
    }
    progress_shown = false;
}

int console_post(const struct control *c, const char *path, json_t *body,
                 struct api_reply *out)
{
    char error[API_ERROR_SIZE];
    struct api api = c->api;
    api.timeout_s = CONSOLE_TIMEOUT_S;
    int rc = api_call(&api, "POST", path, body, out, error);
    console_progress_end();
    if (rc != 0) {
        (void)control_error("%s", error);
        return UNREACHABLE;
    }
    return control_check(c, out);
}

/* ---- outcome */

int console_failed(int rc, const char *advice)
{
    if (advice == NULL) {
        (void)control_error("nothing was imported");
    } else {
        (void)control_error("the import may be incomplete; %s", advice);
    }
    return rc;
}

static void print_list(const char *title, const json_t *messages)
{
    struct buf line = {0};
    if (json_array_size(messages) > 0) {
        printf("\n%s (%zu):\n", title, json_array_size(messages));
    }
    for (size_t i = 0; i < json_array_size(messages); i++) {
        buf_clear(&line);
        text_escape(&line,
                    bytes_str(json_string_value(json_array_get(messages, i))));
        printf("  %.*s\n", (int)line.len, line.data);
    }
    buf_close(&line);
}

void console_report(const struct control *c, json_t *counts,
                    const struct report *report)
{
    if (c->json) {
        json_t *all = json_pack("{s:b,s:O,s:O,s:O}", "dry_run", c->dry_run,
                                "imported", counts, "skipped", report->skipped,
                                "notes", report->notes);
        control_print_json(all);
        json_decref(all);
    } else {
        puts(c->dry_run ? "Dry run, nothing was changed. Would import:"
                        : "Imported:");
        table_print_object(stdout, counts);
        print_list("Not imported", report->skipped);
        print_list("Notes", report->notes);
    }
    json_decref(counts);
}
