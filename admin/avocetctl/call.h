/* What the commands of avocetctl share: calls to the API, and their answers as
 * people or programs (--json) read them. Each call prints what went wrong. */
#ifndef ADMIN_AVOCETCTL_CALL_H
#define ADMIN_AVOCETCTL_CALL_H

#include "admin/avocetctl/certs.h"
#include "admin/avocetctl/http.h"
#include "admin/avocetctl/table.h"

#include <stdbool.h>

/* Exit codes. */
enum {
    DONE = 0,
    FAILED = 1,
    USAGE = 2,
    UNREACHABLE = 3,
    NOT_PENDING = 4,
    DIFFERENT = 5
};

struct control {
    struct api api;
    bool json;
    const char *page, *limit;
    const char *qos;
    const char *dedup_id, *delayed_cancel;
    const char *timeout;
    bool retain, base64;
    bool create, remove, scram;
    bool once, force, dry_run, all, prune, discard, undeclare;
    bool disconnect;
    bool url_paths;                         /* of sinks */
    const char *keep;                       /* backups */
    const char *topic, *client, *from, *to; /* of delayed messages */
    const char *username, *owner;
    const char *reason, *error;         /* of dead letters */
    bool with_payments;                 /* likewise */
    const char *names[CERTS_NAMES_MAX]; /* each --name */
    const char *nodes;                  /* how many get a certificate */
    size_t name_count;
    const char *config; /* of a stopped node */
    const char *password_file;
    /* How the imported password hashes were made. */
    const char *algorithm, *salt_position, *mac, *iterations;
    bool paused, frozen; /* restore */
    bool yes, inspect, url_given, help, version;
    char **words; /* of the command, behind its name */
    int count;
};

#define COUNT(array) (sizeof(array) / sizeof *(array))

#define CONTROL_PRINTF __attribute__((format(printf, 1, 2)))

/* Prints an escaped message on standard error and returns FAILED. */
int control_error(const char *format, ...) CONTROL_PRINTF;
/* The same, with a pointer to the help of the command. Returns USAGE. */
int control_usage(const char *format, ...) CONTROL_PRINTF;
/* Names the command for control_usage(). The string is not copied. */
void control_set_command(const char *name);
/* Prints the warnings of a reply, and its error if the status is 300 or above.
 * Returns DONE or FAILED. */
int control_check(const struct control *c, const struct api_reply *r);
/* Returns DONE for a reply with any status, or else UNREACHABLE after a
 * message. Takes the reference to `body`. */
int control_send(const struct control *c, const char *method, const char *path,
                 json_t *body, struct api_reply *out);
/* A status below 300 is success. Takes the reference to `body`. A DELETE
 * without a query is repeated while it gets status 503 with a cursor. */
int control_call(const struct control *c, const char *method, const char *path,
                 json_t *body, struct api_reply *out);
/* GET of what need not be there: with status 404 it is DONE, too. */
int control_look(const struct control *c, const char *path,
                 struct api_reply *out);
/* The same with another status that is no failure. */
int control_look_despite(const struct control *c, const char *path, int status,
                         struct api_reply *out);
/* For calls whose answer says nothing. */
int control_change(const struct control *c, const char *method,
                   const char *path, json_t *body);
/* What control_change() prints after a success. */
void control_print_change(const struct control *c, const struct api_reply *r);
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
/* The same two, but `edit` (may be NULL) first changes each row of the page. */
typedef void control_edit_fn(json_t *row);
int control_get_rows_edited(const struct control *c, const char *path,
                            const struct column *columns, size_t count,
                            control_edit_fn *edit);
int control_list_edited(const struct control *c, const char *what,
                        const struct column *columns, size_t count,
                        control_edit_fn *edit);
/* Prints how to get the next page, if there is one. */
void control_print_more(const json_t *meta);
/* The path that control_list() requests, which the caller frees. NULL if a word
 * is not FILTER=VALUE. */
char *control_list_path(const struct control *c, const char *list);
/* Calls "<before><first word><after>". Prints the object that a GET returns. */
int control_call_named(const struct control *c, const char *method,
                       const char *before, const char *after);
/* "<before><word, encoded><after>"; the caller frees it. */
char *control_path(const char *before, const char *word, const char *after);

/* The member in a response of GET /cluster that has this name, or else this id.
 * Prints an error and returns NULL if there is none, or more than one. */
const json_t *control_find_member(const json_t *cluster, const char *node);

/* A word NAME=VALUE, neither empty; false when it is none. */
struct word {
    struct bytes name;
    const char *value;
};
bool word_split(const char *text, struct word *out);

#endif
