/* Logins: loads the user's hash with auth_query and checks the password. The
 * password never goes to the database. */
#include "base/mem.h"
#include "plugins/passwd/check.h"
#include "plugins/postgresql/instance.h"

/* Of a user name in a log line. */
#define NAME_SHOWN_MAX 64u

struct login {
    struct query_request query;
    struct sql_instance *instance;
    uint64_t request;
    struct buf values;
    char username[NAME_SHOWN_MAX + 1];
    bool has_password;
    struct bytes password; /* follows the struct */
};

static void login_destroy(struct login *login)
{
    buf_close(&login->values);
    explicit_bzero(login + 1, login->password.len);
    mem_free(login);
}

static void answer(const struct login *login, int result)
{
    const struct avocet_host *host = login->instance->host;
    host->answer(host, login->request, result, NULL);
}

static void check(const struct login *login, const struct record *record,
                  struct check_answers answers)
{
    int result = login->has_password && record->hash_size > 0
                     ? check_password(login->instance->host, login->request,
                                      record, login->password, answers)
                     : answers.wrong;
    if (result != AVOCET_LATER) {
        answer(login, result);
    }
}

/* Takes as long as a real check, so that the response time does not reveal
 * which users exist. */
static void answer_after_stand_in(const struct login *login, int result)
{
    check(login, &login->instance->stand_in,
          (struct check_answers){.right = result, .wrong = result});
}

static void warn_of_superuser(struct sql_instance *instance)
{
    if (instance->warns_of_superuser) {
        instance->warns_of_superuser = false;
        instance->host->log(instance->host, AVOCET_LOG_WARNING,
                            "is_superuser is ignored without acl_query; set "
                            "plugin_opt_superusers to true to apply it, or to "
                            "false to remove this warning");
    }
}

static void check_row(const struct login *login, const PGresult *rows)
{
    struct sql_instance *instance = login->instance;
    struct login_row row;
    char error[ERROR_LINE_SIZE];
    switch (login_row_read(&row, rows, &instance->format, error)) {
    case LOGIN_ROW_OK:
        if (record_is_slow(&row.record)) {
            instance->stand_in = row.record;
        }
        if (row.superuser) {
            warn_of_superuser(instance);
        }
        check(login, &row.record,
              (struct check_answers){
                  .right = AVOCET_ALLOW,
                  .wrong = AVOCET_DENY,
                  .grant = row.superuser ? instance->superuser_grant : NULL});
        break;
    case LOGIN_ROW_UNUSABLE:
        sql_report(instance, SQL_METRIC_INVALID,
                   "auth_query returned an unusable row for user '%s': %s",
                   login->username, error);
        answer_after_stand_in(login, AVOCET_DENY);
        break;
    case LOGIN_ROW_NO_COLUMN:
        sql_report(instance, SQL_METRIC_ERRORS, "auth_query failed: %s", error);
        answer(login, AVOCET_ERROR);
        break;
    }
    explicit_bzero(&row, sizeof row);
}

static bool begin(struct query_request *query)
{
    struct login *login = container_of(query, struct login, query);
    const struct avocet_host *host = login->instance->host;
    if (host->abandoned(host, login->request) == 0) {
        sql_count(login->instance, SQL_METRIC_QUERIES);
        return true;
    }
    answer(login, AVOCET_BUSY);
    login_destroy(login);
    return false;
}

static void done(struct query_request *query, const struct query_result *result)
{
    struct login *login = container_of(query, struct login, query);
    struct sql_instance *instance = login->instance;
    if (result->status == QUERY_INVALID_VALUE) {
        sql_report(instance, SQL_METRIC_INVALID,
                   "auth_query cannot look up user '%s': %s", login->username,
                   result->error);
        answer_after_stand_in(login, AVOCET_IGNORE);
    } else if (result->status != QUERY_OK) {
        answer(login, sql_report_failure(instance, "auth_query", result));
    } else if (result->rows != NULL) {
        check_row(login, result->rows);
    } else if (result->truncated) {
        sql_report(instance, SQL_METRIC_INVALID,
                   "auth_query returned more than %u bytes for user '%s'",
                   SQL_RESULT_BYTES_MAX, login->username);
        answer_after_stand_in(login, AVOCET_DENY);
    } else {
        answer_after_stand_in(login, AVOCET_IGNORE);
    }
    login_destroy(login);
}

int sql_authenticate(void *state, const struct avocet_client *client,
                     const struct avocet_credentials *credentials,
                     uint64_t request)
{
    struct sql_instance *instance = state;
    struct bytes password = sql_bytes(credentials->password);
    struct login *login = mem_zalloc(1, sizeof *login + password.len);
    login->instance = instance;
    login->request = request;
    login->has_password = (credentials->flags & AVOCET_HAS_PASSWORD) != 0;
    login->password = bytes_of(login + 1, password.len);
    (void)bytes_put((uint8_t *)(login + 1), password);
    memcpy(login->username, client->username.data,
           client->username.size < NAME_SHOWN_MAX ? client->username.size
                                                  : NAME_SHOWN_MAX);
    int result = AVOCET_DENY;
    if (request != 0 &&
        sql_encode_client(&instance->auth_query, client, &login->values)) {
        login->query = (struct query_request){
            .queue = QUERY_QUEUE_LOGINS,
            .query = &instance->auth_query,
            .values = buf_bytes(&login->values),
            .limits = {.rows = 1, .bytes = SQL_RESULT_BYTES_MAX},
            .begin = begin,
            .done = done};
        result = sql_submit(instance, &login->query);
    }
    if (result != AVOCET_LATER) {
        login_destroy(login);
    }
    return result;
}
