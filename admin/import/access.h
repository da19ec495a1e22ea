/* Converts other brokers' users and ACLs for the built-in database. Pure.
 *
 * A conversion never grants more than the original did: an allow rule that
 * cannot be expressed is skipped and reported, and such a deny rule is an
 * error. Input is UTF-8 with "\n" line ends (see text_decode_file()).
 *
 * The result is NULL if the input is rejected, with the reason in the report.
 * Otherwise the caller owns an object of four arrays, in the HTTP API's format:
 *
 *   "logins":  [{"user_id", "password_record"}], optionally "is_superuser"
 *   "users":   [{"username", "rules"}]
 *   "clients": [{"clientid", "rules"}]
 *   "all":     [RULE] */
#ifndef ADMIN_IMPORT_ACCESS_H
#define ADMIN_IMPORT_ACCESS_H

#include "admin/import/report.h"
#include "base/bytes.h"

#define EMQX_ACL_SIZE_MAX         (16u << 20) /* bytes */
#define EMQX4_DATA_SIZE_MAX       (64u << 20) /* bytes */
#define DYNAMIC_SECURITY_SIZE_MAX (64u << 20) /* bytes */
#define ACCESS_RULES_MAX          1000000u    /* in the result */

/* The acl.conf of EMQX 4 or 5. */
json_t *access_from_emqx_acl(struct bytes text, struct report *report);
/* The file that `emqx_ctl data export` of EMQX 4 writes. */
json_t *access_from_emqx4_data(struct bytes text, struct report *report);
/* The dynamic-security.json of Mosquitto 2. */
json_t *access_from_dynamic_security(struct bytes text, struct report *report);

/* ---- for the converters */
json_t *access_create(void);
/* Returns NULL after failing the report, without quoting the input. `flags` are
 * Jansson's. Duplicate keys are an error. */
json_t *access_parse_json(struct bytes text, size_t flags,
                          struct report *report);
/* Returns false, with a message in `error` (REPORT_MESSAGE_SIZE), if a node
 * would reject the rule. */
bool access_check_rule(json_t *rule, char *error);

#endif
