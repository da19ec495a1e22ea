#include "admin/http/core/records.h"

#include "admin/http/core/context.h"
#include "admin/http/core/routes_barrier.h"
#include "base/mem.h"

void record_setting(struct buf *out, const char *kind, struct bytes name)
{
    buf_add_str(out, kind);
    buf_add_u8(out, '/');
    buf_add(out, name.p, name.len);
}

bool record_name_valid(struct bytes name, size_t max)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.p[i];
        bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        bool digit = c >= '0' && c <= '9';
        if (!letter && !digit && c != '-' && c != '_' && c != '.' && c != '@') {
            return false;
        }
    }
    return name.len > 0 && name.len <= max;
}

bool record_wants_name(struct request *q, const char *field, size_t max)
{
    if (!request_wants_object(q)) {
        return false;
    }
    bool valid = record_name_valid(json_get_bytes(q->body, field), max);
    if (!valid) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid %s \"%s\": use 1 to %zu letters, digits, '-', "
                      "'_', '.' or '@'",
                      field, FIELD_TEXT(q, field), max);
    }
    return valid;
}

/* ---- reading */
static void start(struct http *h, struct request *q, const char *kind,
                  const struct bytes *name, job_done_fn *done)
{
    struct buf begin = {0};
    record_setting(&begin, kind, (struct bytes){0});
    if (name == NULL) {
        settings_list(h, q, buf_bytes(&begin), done);
    } else {
        settings_read(h, q, buf_bytes(&begin), *name, done);
    }
    buf_close(&begin);
}

void records_read(struct request *q, const char *kind, struct bytes name,
                  job_done_fn *done)
{
    start(q->http, q, kind, &name, done);
}

void records_list(struct request *q, const char *kind, job_done_fn *done)
{
    start(q->http, q, kind, NULL, done);
}

void records_watch(struct http *h, const char *kind, job_done_fn *done)
{
    start(h, NULL, kind, NULL, done);
}

json_t *record_next(struct reader *r, struct bytes *name)
{
    json_t *value = NULL;
    struct bytes text;
    while (value == NULL && setting_next(r, name, &text)) {
        value = json_loadb((const char *)text.p, text.len, 0, NULL);
    }
    return value;
}

json_t *record_only(const struct setting_rows *r)
{
    struct bytes name;
    struct reader reader = reader_of(buf_bytes(&r->rows));
    return record_next(&reader, &name);
}

size_t records_count(const struct setting_rows *r, struct bytes name,
                     bool *exists)
{
    struct reader reader = reader_of(buf_bytes(&r->rows));
    struct bytes other;
    json_t *record;
    size_t count = 0;
    while ((record = record_next(&reader, &other)) != NULL) {
        *exists |= bytes_equal(other, name);
        count++;
        json_decref(record);
    }
    return count;
}

/* ---- changing */
void record_set(struct request *q, const char *kind, struct bytes name,
                const json_t *value, job_done_fn *done)
{
    struct buf setting = {0};
    char *text = value == NULL ? NULL : json_dumps(value, JSON_COMPACT);
    record_setting(&setting, kind, name);
    setting_set(q, buf_bytes(&setting), bytes_str(text), done);
    buf_close(&setting);
    mem_free(text);
}

bool record_is_set(struct request *q, const struct job *j)
{
    if (((const struct submit *)j)->status != 0) {
        request_unconfirmed(q);
        return false;
    }
    return q->jobs == 0;
}

static void answer_close(void *state)
{
    json_decref(*(json_t **)state);
}

void record_answer(struct request *q, json_t *answer)
{
    json_t **kept = request_state(q, sizeof *kept, answer_close);
    *kept = answer;
}

static void answer_change(struct request *q)
{
    json_t **answer = q->state;
    if (answer == NULL) {
        request_no_content(q);
    } else {
        request_reply(q, 200, json_incref(*answer));
    }
}

void record_changed(struct request *q, struct job *j)
{
    if (record_is_set(q, j)) {
        routes_barrier_wait_briefly(q, answer_change);
    }
}
