/* Regular expressions (PCRE2) in authorization rules. A pattern is not anchored
 * unless it uses ^ or $, and $ matches only at the very end of the subject.
 * Patterns and subjects are UTF-8, and are matched by character. \w, \d and
 * the POSIX classes cover ASCII only, in every locale.
 *
 * Rules are stored as bytes and evaluated for every message, so each thread
 * caches the patterns it has compiled. The cache is freed when the thread
 * exits: a shared object that includes this file must be linked with
 * -z nodelete. Owner: any thread. */
#ifndef PLUGINS_KIT_PATTERN_H
#define PLUGINS_KIT_PATTERN_H

#include "base/bytes.h"

#define PATTERN_SIZE_MAX  1024u   /* bytes */
#define PATTERN_STEPS_MAX 100000u /* backtracking steps of one match */

enum pattern_result {
    PATTERN_NO_MATCH,
    PATTERN_MATCH,
    PATTERN_FAILED, /* invalid pattern, or PATTERN_STEPS_MAX exceeded */
};

/* Returns false, with the reason in `error`, if the pattern is invalid. */
bool pattern_validate(struct bytes pattern, char *error, size_t error_size);

enum pattern_result pattern_match(struct bytes pattern, struct bytes subject);

#endif
