/* Error codes of all rooms: functions that can fail for operational reasons
 * return 0 or one of these (negative). */
#ifndef BROKER_BASE_ERROR_H
#define BROKER_BASE_ERROR_H

#define ERROR_CODES(X)                                                         \
    X(ERR_IO, -1, "input/output error")                                        \
    X(ERR_NOSPACE, -2, "no space left")                                        \
    X(ERR_CORRUPT, -3, "data is corrupt")                                      \
    X(ERR_VERSION, -4, "format version is not supported")                      \
    X(ERR_NOTFOUND, -5, "not found")                                           \
    X(ERR_EXISTS, -6, "already exists")                                        \
    X(ERR_INVALID, -7, "invalid argument")                                     \
    X(ERR_TOOBIG, -8, "too large")                                             \
    X(ERR_FULL, -9, "queue or quota is full")                                  \
    X(ERR_NOTLEADER, -10, "this node is not the leader")                       \
    X(ERR_BUSY, -11, "busy, try again")                                        \
    X(ERR_CLOSED, -12, "closed")                                               \
    X(ERR_TIMEOUT, -13, "timed out")                                           \
    X(ERR_DENIED, -14, "not allowed")                                          \
    X(ERR_INCOMPLETE, -15, "more input is needed")                             \
    X(ERR_UNKNOWN, -16, "outcome unknown")                                     \
    X(ERR_SYNTAX, -17, "syntax error")                                         \
    X(ERR_READONLY, -18, "it is on a read-only file system")

enum error {
#define ERROR_ENUM(name, value, text) name = (value),
    ERROR_CODES(ERROR_ENUM)
#undef ERROR_ENUM
};

/* Ends every message about damaged data in the data directory. */
#define ERROR_DAMAGE_ADVICE                                                    \
    "run avocetd --rejoin in a cluster (moves the data aside), avocetctl "     \
    "salvage on a single node, or restore a backup"

/* The text of a code (0 gives "ok"); never NULL, static. */
const char *error_text(int code);

#endif
