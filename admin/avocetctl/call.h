/* What the commands of avocetctl share: calls to the API, and their answers as
 * people or programs (--json) read them. Each call prints what went wrong. */
#ifndef ADMIN_AVOCETCTL_CALL_H
#define ADMIN_AVOCETCTL_CALL_H

#include "admin/avocetctl/certs.h"
#include "admin/avocetctl/http.h"
#include "admin/avocetctl/table.h"

#include <stdbool.h>

/* Exit codes. */
enum { DONE = 0, FAILED = 1, USAGE = 2, UNREACHABLE = 3 };

struct control {
    struct api api;
    bool json;
    const char *page, *limit;
    const char *qos;
    bool retain, base64;
    bool create, remove, scram;
    bool once;                              /* of top */
    const char *topic, *client, *from, *to; /* of delayed messages */
    const char *names[CERTS_NAMES_MAX];     /* of certificates */
    const char *nodes;                      /* how many get one */
    size_t name_count;
    const char *config; /* of a stopped node */
    bool yes, url_given;
    char **words; /* of the command, behind its name */
    int count;
};

#define COUNT(array) (sizeof(array) / sizeof *(array))

/* Prints it; returns USAGE. */
int control_usage(const char *what);
/* A status below 300 is success. */
int control_call(const struct control *c, const char *method, const char *path,
                 json_t *body, struct api_reply *out);
/* GET of what need not be there: with status 404 it is DONE, too. */
int control_look(const struct control *c, const char *path,
                 struct api_reply *out);
/* For calls whose answer says nothing. */
int control_change(const struct control *c, const char *method,
                   const char *path, json_t *body);
void control_print_json(const json_t *body);
/* The page's rows, or the plain array's. */
void control_print_rows(const struct control *c, const json_t *body,
                        const struct column *columns, size_t count);
int control_get_object(const struct control *c, const char *path);
/* Prints the rows of a page, or of a plain array. */
int control_get_rows(const struct control *c, const char *path,
                     const struct column *columns, size_t count);
/* The same of a list with page, limit and the words FILTER=VALUE. */
int control_list(const struct control *c, const char *what,
                 const struct column *columns, size_t count);
/* "<before><word, encoded><after>"; the caller frees it. */
char *control_path(const char *before, const char *word, const char *after);

/* A word NAME=VALUE, neither empty; false when it is none. */
struct word {
    struct bytes name;
    const char *value;
};
bool word_split(const char *text, struct word *out);

#endif
