/* Text from outside the program: showing it safely, and reading files as
 * editors save them. Pure. */
#ifndef BASE_TEXT_H
#define BASE_TEXT_H

#include "base/bytes.h"

/* The length of the character at `p` (`left` >= 1 bytes are available) if it is
 * safe to display, else 0. Unsafe are: invalid UTF-8, control characters (C0,
 * DEL, C1), bidirectional controls, line and paragraph separators, the
 * zero-width space and the byte order mark. */
size_t text_printable(const uint8_t *p, size_t left);

/* Appends `text` with each byte of an unsafe character written as \xNN. Use it
 * for client ids, topics and labels that a person will read. Log lines use
 * LOG_TEXT, which also escapes quotes and backslashes. */
void text_escape(struct buf *out, struct bytes text);

/* How a JSON string spells control characters. Stored and signed output must
 * keep its bytes, so both forms stay. */
enum text_json_style {
    TEXT_JSON_NUMERIC, /* \u000a */
    TEXT_JSON_LETTERS, /* \n, and \u001B where JSON has no letter */
};

/* Appends `text` as the inside of a JSON string. A byte that is not UTF-8
 * becomes U+FFFD. */
void text_escape_json(struct buf *out, struct bytes text,
                      enum text_json_style style);

/* Appends the content of a text file as UTF-8 with "\n" line ends. It removes a
 * byte order mark, converts UTF-16 that has one, and converts "\r\n" and "\r".
 * Other bytes pass unchanged. Returns 0, or ERR_SYNTAX for malformed UTF-16;
 * `out` then holds the text before the fault. */
int text_decode_file(struct buf *out, struct bytes content);

#endif
