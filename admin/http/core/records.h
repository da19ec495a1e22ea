/* Named JSON objects among the settings that all nodes agree on,
 * "<kind>/<name>": users, their passwords, API keys. */
#ifndef ADMIN_HTTP_RECORDS_H
#define ADMIN_HTTP_RECORDS_H

#include "admin/http/core/settings.h"

/* `done` gets a struct setting_rows. */
void records_read(struct request *q, const char *kind, struct bytes name,
                  job_done_fn *done);
void records_list(struct request *q, const char *kind, job_done_fn *done);

/* The same for nobody. */
void records_watch(struct http *h, const char *kind, job_done_fn *done);

/* The next row, NULL at the end; the caller frees it. */
json_t *record_next(struct reader *r, struct bytes *name);
/* The one that was wanted, NULL when there is none; the caller frees it. */
json_t *record_only(const struct setting_rows *r);
/* How many there are; sets `exists` when one has this name. */
size_t records_count(const struct setting_rows *r, struct bytes name,
                     bool *exists);

/* Proposes it; `value` NULL: it is removed. `done` gets a struct submit. */
void record_set(struct request *q, const char *kind, struct bytes name,
                const json_t *value, job_done_fn *done);

/* For `done`: true when it was confirmed and no other job is out; otherwise it
 * was answered, or will be by the next one. */
bool record_is_set(struct request *q, const struct job *j);
/* What record_changed() answers with; taken. At most once a request. */
void record_answer(struct request *q, json_t *answer);
/* A `done`: when all is confirmed it answers, without an answer with 204. */
void record_changed(struct request *q, struct job *j);

/* Appends a setting's name. */
void record_setting(struct buf *out, const char *kind, struct bytes name);

/* 1 to `max` letters, digits, '-', '_', '.' or '@'. */
bool record_name_valid(struct bytes name, size_t max);
/* Answers 400 and returns false unless the body is an object whose member
 * `field` is such a name. */
bool record_wants_name(struct request *q, const char *field, size_t max);

#endif
