/* Sizes, durations and times as people write and read them. The configuration,
 * the HTTP API and avocetctl all use these parsers.
 *
 * Parsers ignore letter case and surrounding spaces. They return 0, or
 * ERR_SYNTAX with a message in `error` and *out unchanged. The message quotes
 * the (escaped) text and names the cause; the caller adds the name of the field
 * or option. Pure. */
#ifndef BASE_UNITS_H
#define BASE_UNITS_H

#include "base/bytes.h"

#define UNITS_ERROR_SIZE 200u
#define UNITS_TEXT_SIZE  40u /* of a formatter's output */

#define UNITS_SECOND_MS UINT64_C(1000)
#define UNITS_MINUTE_MS (60 * UNITS_SECOND_MS)
#define UNITS_HOUR_MS   (60 * UNITS_MINUTE_MS)
#define UNITS_DAY_MS    (24 * UNITS_HOUR_MS)

/* 9999-12-31T23:59:59.999Z */
#define UNITS_TIME_MAX_MS UINT64_C(253402300799999)

/* "4096", "1MB", "1.5 GiB". kB, MB, GB and TB are powers of 1000. KiB, MiB, GiB
 * and TiB are powers of 1024, and so are K, M, G, T and Ki, Mi, Gi, Ti. */
int units_parse_size(struct bytes text, uint64_t *out_bytes,
                     char error[UNITS_ERROR_SIZE]);

/* The milliseconds in a unit such as "min"; 0 if there is no such unit. */
uint64_t units_duration_factor(struct bytes name);

/* "90s", "1h30m", "1.5 hours", with an optional "+" in front. The units are ms,
 * s, m (minutes), h, d, w and y (365 days), also spelled out, largest first. A
 * number alone counts in units of `bare_ms`; if that is 0, only "0" is valid.
 */
int units_parse_duration(struct bytes text, uint64_t bare_ms, uint64_t *out_ms,
                         char error[UNITS_ERROR_SIZE]);

enum value_unit { UNIT_NONE, UNIT_BYTES, UNIT_MILLISECONDS, UNIT_SECONDS };

/* The unit of an option whose name ends in _bytes, _ms or _s. */
enum value_unit units_of_name(struct bytes name);

/* A size or a duration, as a whole number of `unit`, which is not UNIT_NONE. A
 * number alone counts in that unit. */
int units_parse_quantity(struct bytes text, enum value_unit unit, uint64_t *out,
                         char error[UNITS_ERROR_SIZE]);

/* "true", "false", "1" or "0". Returns false for any other text. */
bool units_parse_switch(struct bytes text, bool *out);

/* A point in time from 1970 to 9999, as UNIX time in milliseconds:
 * - RFC 3339, with "T" or a space. Seconds, the time of day and the zone may be
 *   left out; the defaults are midnight and UTC.
 * - "now", or a duration with a sign, relative to `now_ms`: "+1h30m", "-2d".
 * - A UNIX time in seconds (10 or 11 digits) or milliseconds (13 or 14 digits).
 *   Any other number, such as 0, 900 or 20300101, is rejected as ambiguous. */
int units_parse_time(struct bytes text, uint64_t now_ms, uint64_t *out_ms,
                     char error[UNITS_ERROR_SIZE]);

/* The rule for UNIX times above, for a number that is already parsed (JSON). */
int units_time_from_number(int64_t number, uint64_t *out_ms,
                           char error[UNITS_ERROR_SIZE]);

/* True for "infinity", "never", "forever" and "unlimited". A caller that allows
 * an absent limit or deadline checks this before it calls a parser. */
bool units_is_infinite(struct bytes text);

/* The formatters return `out`. The parsers accept their output. */

/* "512 B", "1.5 KiB", "16 MB": rounded to one decimal. */
const char *units_format_size(uint64_t bytes, char out[UNITS_TEXT_SIZE]);
/* "250ms", "45s", "1h30m", "3d4h": truncated to the two largest units. */
const char *units_format_duration(uint64_t ms, char out[UNITS_TEXT_SIZE]);
/* "2030-01-02 03:04:05Z": truncated to seconds. */
const char *units_format_time(uint64_t wall_ms, char out[UNITS_TEXT_SIZE]);

#endif
