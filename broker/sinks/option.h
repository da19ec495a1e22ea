/* Converts a sink's options from text, as the configuration file and avocetctl
 * have them, to the JSON of the HTTP API. The key decides the type, so that a
 * password of digits stays a string:
 *
 *   paused, ordered, tls                       true or false
 *   *_s, *_ms, *_bytes                         an integer, also from 30s or 1MB
 *   concurrency, *_size,
 *   *_messages, *_attempts                     an integer
 *   parameters                                 a list of strings
 *   reject_statuses                            a list of integers
 *   where                                      a list of strings
 *   body                                       a JSON object, or a string
 *   OBJECT.MEMBER, such as headers.X-Api-Key   a string in that object
 *   any other key                              a string
 *
 * A list is a JSON array, or has commas between its items. Those inside ${...}
 * do not count, nor those inside "..." in `where`. `body` is a
 * string if it is no JSON object, or if `escaping` is set.
 *
 * Pure. */
#ifndef BROKER_SINKS_OPTION_H
#define BROKER_SINKS_OPTION_H

#include <jansson.h>

/* Sets the option in `object`. Returns NULL, or a static text that says what
 * the value must be, such as "must be true or false". */
const char *sink_option_set(json_t *object, const char *key, const char *value);
/* Replaces strings such as "30s" with integers. Invalid ones stay. */
void sink_options_convert_units(json_t *object);
/* Removes the option, or the member that the key names. */
void sink_option_remove(json_t *object, const char *key);

#endif
