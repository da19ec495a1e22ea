/* JSON as EMQX's API has it: errors, pages, times, ids. Pure. */
#ifndef ADMIN_HTTP_REPLY_H
#define ADMIN_HTTP_REPLY_H

#include "admin/json/text.h"

#include <jansson.h>

/* The Avocet-Warning of a response that has the header Avocet-Stale. */
#define REPLY_STALE_WARNING                                                    \
    "this answer may be stale, because the node has no quorum or is catching " \
    "up"

/* A string; bytes that are no UTF-8 become '?'. */
json_t *json_bytes(struct bytes b);
json_t *json_uint(uint64_t n);
/* RFC 3339 with milliseconds, null for 0. */
json_t *json_time(uint64_t unix_ms);
/* 16 hexadecimal digits. */
json_t *json_id(uint64_t id);
/* Base64. */
json_t *json_base64(struct bytes b);
/* Appends lower-case hexadecimal digits. */
void hex_encode(struct buf *out, struct bytes b);
/* The member's string, empty with p NULL when it is none. */
struct bytes json_get_bytes(const json_t *object, const char *name);
/* Is each of these members a string, or not there? One that is something else
 * must not be taken for one that was left out. */
bool json_are_texts(const json_t *object, const char *const *names,
                    size_t count);

/* A JSON string or integer as a time; see text_parse_time(). */
int json_parse_time(const json_t *value, uint64_t now_ms, uint64_t *unix_ms,
                    char error[UNITS_ERROR_SIZE]);
/* Parses a member as a time. Leaves *unix_ms unchanged if the member is absent
 * or "infinity". Returns false if it is invalid. */
bool json_get_time(const json_t *object, const char *name, uint64_t *unix_ms);
/* strcmp() of a string member of two objects. A missing one is empty. */
int json_compare_field(const json_t *a, const json_t *b, const char *name);
/* How many values a text has at most, before it is parsed: each takes far more
 * memory than the two bytes that it may be written with. */
size_t json_count(struct bytes text);
/* The cause of a parse error, without the quoted input, which may be a secret.
 * Modifies `error`. */
const char *json_error_cause(json_error_t *error);

/* {"code":…,"message":…} */
json_t *json_error(const char *code, const char *message);

#define PAGE_LIMIT_DEFAULT 100u
#define PAGE_LIMIT_MAX     10000u

struct page {
    uint64_t page, limit;
    uint64_t skip; /* rows before the page */
};
/* NULL, or what is wrong with page and limit. */
const char *page_parse(struct page *out, const struct query *q);

#define PAGE_COUNT_UNKNOWN UINT64_MAX
/* What an answer says of its page; count may be PAGE_COUNT_UNKNOWN. */
json_t *page_meta(const struct page *p, uint64_t count, bool hasnext);
/* {"data":rows,"meta":{page,limit,count,hasnext}}; takes the rows. */
json_t *page_render(const struct page *p, json_t *rows, uint64_t count,
                    bool hasnext);
/* The same of a list that is all there. Takes the rows. */
json_t *page_cut(const struct page *p, json_t *rows);
/* … the latest first by the time that each row has under this name. */
json_t *page_latest_first(const struct page *p, json_t *rows, const char *time);

#endif
