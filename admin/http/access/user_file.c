#include "admin/http/access/user_file.h"

#include "admin/http/access/csv.h"
#include "admin/http/core/wipe.h"
#include "admin/http/validate/validate_common.h"
#include "admin/json/reply.h"
#include "base/log.h"
#include "base/text.h"
#include "base/utf8.h"

#include <ctype.h>
#include <strings.h>

enum field {
    FIELD_USER_ID,
    FIELD_PASSWORD,
    FIELD_HASH,
    FIELD_SALT,
    FIELD_RECORD,
    FIELD_SUPERUSER,
    FIELD_NAMESPACE,
    FIELD_COUNT /* also: an unknown field */
};

struct source {
    user_row_fn *fn;
    void *ctx;
    struct validation *out;
    const char *unit; /* "line" or "entry" */
    size_t position;
};

static enum field field_named(struct bytes name)
{
    static const struct {
        const char *name;
        enum field field;
    } names[] = {
        {"user_id", FIELD_USER_ID},        {"user id", FIELD_USER_ID},
        {"userid", FIELD_USER_ID},         {"username", FIELD_USER_ID},
        {"password", FIELD_PASSWORD},      {"password_hash", FIELD_HASH},
        {"password hash", FIELD_HASH},     {"salt", FIELD_SALT},
        {"password_record", FIELD_RECORD}, {"is_superuser", FIELD_SUPERUSER},
        {"superuser", FIELD_SUPERUSER},    {"namespace", FIELD_NAMESPACE}};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (name.len == strlen(names[i].name) &&
            strncasecmp((const char *)name.p, names[i].name, name.len) == 0) {
            return names[i].field;
        }
    }
    return FIELD_COUNT;
}

static bool fail(const struct source *s, const char *why)
{
    return validate_fail(s->out, "%s %zu: %s", s->unit, s->position, why);
}

static const char *check_row(const struct bytes fields[FIELD_COUNT],
                             struct user_row *row)
{
    int secrets = (row->password.len > 0) + (row->password_hash.len > 0) +
                  (row->password_record.len > 0);
    if (secrets != 1) {
        return "exactly one of password, password_hash and password_record is "
               "required";
    }
    if (fields[FIELD_NAMESPACE].len > 0) {
        return "namespaces are not supported; remove that field";
    }
    if (fields[FIELD_SUPERUSER].len > 0 &&
        !parse_boolean(fields[FIELD_SUPERUSER], &row->superuser)) {
        return "is_superuser must be true or false";
    }
    return NULL;
}

static bool emit(const struct source *s, const struct bytes fields[FIELD_COUNT])
{
    struct user_row row = {.user_id = fields[FIELD_USER_ID],
                           .password = fields[FIELD_PASSWORD],
                           .password_hash = fields[FIELD_HASH],
                           .salt = fields[FIELD_SALT],
                           .password_record = fields[FIELD_RECORD]};
    if (row.user_id.len == 0) {
        return fail(s, "user_id is missing");
    }
    const char *why = check_row(fields, &row);
    if (why == NULL) {
        why = s->fn(s->ctx, &row);
    }
    return why == NULL ||
           validate_fail(s->out, "%s %zu, user \"%s\": %s", s->unit,
                         s->position, LOG_TEXT(row.user_id.p, row.user_id.len),
                         why);
}

/* ---- CSV */

struct header {
    enum field columns[CSV_CELLS_MAX];
    size_t count;
};

static bool names_user_and_secret(const struct csv *csv)
{
    bool seen[FIELD_COUNT + 1] = {false};
    for (size_t i = 0; i < csv->count; i++) {
        seen[field_named(csv->cells[i])] = true;
    }
    return seen[FIELD_USER_ID] &&
           (seen[FIELD_PASSWORD] || seen[FIELD_HASH] || seen[FIELD_RECORD]);
}

/* Returns how many lines must be skipped to reach the header row, or 0 if none
 * is found. */
static size_t count_title_lines(struct bytes text)
{
    text.len = text.len < USER_FILE_TITLE_MAX ? text.len : USER_FILE_TITLE_MAX;
    for (size_t count = 0; count <= USER_FILE_TITLE_LINES_MAX; count++) {
        struct csv csv;
        csv_init(&csv, text);
        csv_skip_lines(&csv, count);
        bool is_header = csv_next(&csv) && names_user_and_secret(&csv);
        csv_close(&csv);
        if (is_header) {
            return count;
        }
    }
    return 0;
}

static bool read_header(const struct source *s, const struct csv *csv,
                        struct header *out)
{
    bool seen[FIELD_COUNT + 1] = {false};
    out->count = csv->count;
    for (size_t i = 0; i < csv->count; i++) {
        enum field field = field_named(csv->cells[i]);
        if (field != FIELD_COUNT && seen[field]) {
            return validate_fail(s->out, "line %zu: column \"%s\" is repeated",
                                 s->position,
                                 LOG_TEXT(csv->cells[i].p, csv->cells[i].len));
        }
        seen[field] = true;
        out->columns[i] = field;
    }
    if (!seen[FIELD_USER_ID]) {
        return fail(s, "expected a header row such as "
                       "user_id,password_hash,salt,is_superuser");
    }
    for (size_t i = 0; i < csv->count; i++) {
        if (out->columns[i] == FIELD_COUNT && csv->cells[i].len > 0) {
            validate_ignore(s->out, csv->cells[i]);
        }
    }
    return true;
}

static bool read_cells(const struct source *s, const struct csv *csv,
                       const struct header *header)
{
    struct bytes fields[FIELD_COUNT + 1] = {{0}};
    for (size_t i = 0; i < csv->count; i++) {
        if (i < header->count) {
            fields[header->columns[i]] = csv->cells[i];
        } else if (csv->cells[i].len > 0) {
            return fail(s, "more cells than the header has columns; quote "
                           "values that contain the separator");
        }
    }
    /* Clients send UTF-8, so no login would match. Other columns do no harm. */
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        if (!utf8_well_formed(fields[i])) {
            return fail(s, "the text is not UTF-8, but another encoding such "
                           "as Windows-1252; save the file as \"CSV UTF-8\"");
        }
    }
    /* A short row would silently lose its salt. */
    for (size_t i = csv->count; i < header->count; i++) {
        if (header->columns[i] == FIELD_SALT) {
            return fail(s, "fewer cells than the header has columns");
        }
    }
    return emit(s, fields);
}

static bool read_csv(struct source *s, struct bytes text, size_t title_lines)
{
    struct csv csv;
    struct header header = {0};
    bool valid = true;
    s->unit = "line";
    csv_init(&csv, text);
    csv_skip_lines(&csv, title_lines);
    while (valid && csv_next(&csv)) {
        s->position = csv.line;
        if (header.count == 0 && title_lines > 0) {
            s->out->skipped_lines = csv.line - 1;
        }
        valid = header.count == 0 ? read_header(s, &csv, &header)
                                  : read_cells(s, &csv, &header);
    }
    if (valid && csv.error != NULL) {
        s->position = csv.line;
        valid = fail(s, csv.error);
    }
    csv_close(&csv);
    return valid;
}

/* ---- JSON */

static bool read_object(const struct source *s, json_t *object)
{
    struct bytes fields[FIELD_COUNT] = {{0}};
    if (!json_is_object(object)) {
        return fail(s, "expected an object");
    }
    for (void *it = json_object_iter(object); it != NULL;
         it = json_object_iter_next(object, it)) {
        const char *name = json_object_iter_key(it);
        const json_t *value = json_object_iter_value(it);
        enum field field = field_named(bytes_str(name));
        if (field == FIELD_COUNT) {
            validate_ignore(s->out, bytes_str(name));
        } else if (fields[field].p != NULL) {
            return validate_fail(s->out, "entry %zu: %s is given twice",
                                 s->position, name);
        } else if (json_is_string(value)) {
            fields[field] = json_get_bytes(object, name);
        } else if (field == FIELD_SUPERUSER && json_is_boolean(value)) {
            fields[field] = bytes_str(json_is_true(value) ? "true" : "false");
        } else if (!json_is_null(value)) {
            return validate_fail(
                s->out, "entry %zu: %s must be %s", s->position, name,
                field == FIELD_SUPERUSER ? "true or false" : "a string");
        }
    }
    return emit(s, fields);
}

static bool read_json(struct source *s, struct bytes text)
{
    json_error_t error;
    if (json_count(text) > USER_FILE_VALUES_MAX) {
        return validate_fail(s->out,
                             "the file has more than %u JSON values; split it",
                             USER_FILE_VALUES_MAX);
    }
    json_t *users = json_loadb((const char *)text.p, text.len,
                               JSON_REJECT_DUPLICATES, &error);
    if (users == NULL) {
        return validate_fail(s->out, "line %d: invalid JSON: %s", error.line,
                             json_error_cause(&error));
    }
    bool valid = json_is_array(users) ||
                 validate_fail(s->out, "%s",
                               json_object_get(users, "auth_mnesia") != NULL
                                   ? "this is a data export of EMQX 4; use "
                                     "'avocetctl import emqx4-data'"
                                   : "expected a JSON array of users");
    s->unit = "entry";
    for (size_t i = 0; valid && i < json_array_size(users); i++) {
        s->position = i + 1;
        valid = read_object(s, json_array_get(users, i));
    }
    json_decref(users);
    return valid;
}

bool user_file_read(struct bytes content, user_row_fn *fn, void *ctx,
                    struct validation *out)
{
    struct source s = {.fn = fn, .ctx = ctx, .out = out};
    struct buf text = {0};
    bool valid = text_decode_file(&text, content) == 0 ||
                 validate_fail(out, "the file is not valid UTF-16; save it as "
                                    "UTF-8");
    size_t first = 0;
    while (first < text.len && isspace(text.data[first])) {
        first++;
    }
    if (valid && first == text.len) {
        valid = validate_fail(out, "the file is empty");
    } else if (valid) {
        size_t title_lines = count_title_lines(buf_bytes(&text));
        bool is_json = title_lines == 0 &&
                       (text.data[first] == '[' || text.data[first] == '{');
        valid = is_json ? read_json(&s, buf_bytes(&text))
                        : read_csv(&s, buf_bytes(&text), title_lines);
    }
    buf_wipe(&text);
    return valid;
}
