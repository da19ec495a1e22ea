#include "plugins/passwd/check.h"

#include "base/mem.h"

/* A check that waits for one of the host's threads. */
struct check {
    const struct avocet_host *host;
    uint64_t request;
    struct check_answers answers;
    struct record record;
    struct bytes password; /* behind the struct */
};

static int answer_of(const struct record *r, struct bytes password,
                     struct check_answers answers)
{
    bool same = false;
    if (record_verify(r, password, &same) != 0) {
        return AVOCET_ERROR;
    }
    return same ? answers.right : answers.wrong;
}

static void complete(const struct avocet_host *host, uint64_t request,
                     int answer, const char *grant)
{
    const struct avocet_result result = {
        .struct_size = sizeof result,
        .data.data = "",
        .username.data = "",
        .grant = {.data = grant, .size = bytes_str(grant).len}};
    host->answer(host, request, answer, grant != NULL ? &result : NULL);
}

static void run_check(void *arg, int cancelled)
{
    struct check *c = arg;
    int answer = cancelled != 0 || c->host->abandoned(c->host, c->request) != 0
                     ? AVOCET_BUSY
                     : answer_of(&c->record, c->password, c->answers);
    complete(c->host, c->request, answer, c->answers.grant);
    explicit_bzero(c, sizeof *c + c->password.len);
    mem_free(c);
}

static int check_later(const struct avocet_host *host, uint64_t request,
                       const struct record *r, struct bytes password,
                       struct check_answers answers)
{
    struct check *c = mem_zalloc(1, sizeof *c + password.len);
    c->host = host;
    c->request = request;
    c->answers = answers;
    c->record = *r;
    c->password = bytes_of(c + 1, password.len);
    if (password.len > 0) {
        memcpy(c + 1, password.p, password.len);
    }
    if (host->work(host, run_check, c) == 0) {
        explicit_bzero(c, sizeof *c + password.len);
        mem_free(c);
        return AVOCET_BUSY;
    }
    return AVOCET_LATER;
}

int check_password(const struct avocet_host *host, uint64_t request,
                   const struct record *record, struct bytes password,
                   struct check_answers answers)
{
    if (!record_is_slow(record)) {
        int answer = answer_of(record, password, answers);
        if (answer != AVOCET_ALLOW || answers.grant == NULL || request == 0) {
            return answer;
        }
        /* A return value cannot carry a grant. */
        complete(host, request, answer, answers.grant);
        return AVOCET_LATER;
    }
    return request == 0 ? answers.wrong
                        : check_later(host, request, record, password, answers);
}
