/* avocetd --salvage --skip: the commands that the operator leaves out of the
 * log's replay. One thread. Errors come with a message in `error` (256 bytes).
 */
#ifndef ADMIN_AVOCETD_SKIPS_H
#define ADMIN_AVOCETD_SKIPS_H

#include "broker/state/machine/machine.h"
#include "broker/state/stalls/observer.h"

#include <jansson.h>

#define SKIPS_MAX  1024U
#define SKIPS_FILE "skipped-commands.json"

/* All zero is an empty list. */
struct skips {
    size_t count;
    struct skip {
        struct command_place place;
        json_t *found; /* what is saved of the command; NULL until then */
    } *items;
};

/* Adds a list such as "17.1,20.3.8". False if it is malformed or too long. */
bool skips_parse(struct skips *s, const char *text);
/* True if the command, or its message if that is not NULL, is to be skipped.
 * It is remembered then. */
bool skips_claim(struct skips *s, const struct machine *m,
                 struct command_place place, const struct command *c,
                 const struct observed_message *message);
/* Writes SKIPS_FILE durably, unless the list is empty. ERR_NOTFOUND if the
 * replay has not met one of the commands. */
int skips_save(const struct skips *s, const char *directory, char *error);
/* Prints a line for each saved command, without payloads or secrets. */
void skips_print(const struct skips *s, const char *directory);
void skips_close(struct skips *s);

#endif
