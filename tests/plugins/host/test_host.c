#include "tests/plugins/host/host_fixture.h"

#include "base/error.h"
#include "base/thread.h"
#include "plugins/host/slots.h"

#include <time.h>

static const struct plugin_line one[] = {{SCRIPTED_PLUGIN, "name", "a"}};
static const struct plugin_line two[] = {{SCRIPTED_PLUGIN, "name", "a"},
                                         {SCRIPTED_PLUGIN, "name", "b"}};

static void setup(void)
{
    scripted_load();
}

static void teardown(void)
{
    host_end();
    bufs_close();
}

TestSuite(host, .init = setup, .fini = teardown, .timeout = 60);

/* ---- hooks */
static char asked[64]; /* names of the instances asked, in order */

static void note(const struct scripted_state *s)
{
    (void)strncat(asked, s->name, sizeof asked - strlen(asked) - 1);
}

static bool username_is(const struct avocet_client *c, const char *name)
{
    return bytes_equal_str(bytes_of(c->username.data, c->username.size), name);
}

/* The user name says what is answered: "a:DIGIT" by instance a … */
static int by_name(struct scripted_state *s, const struct avocet_client *c,
                   const struct avocet_credentials *credentials,
                   uint64_t request)
{
    note(s);
    for (size_t i = 0; i + 2 < c->username.size; i++) {
        if (c->username.data[i] == s->name[0] &&
            c->username.data[i + 1] == ':') {
            return c->username.data[i + 2] - '0';
        }
    }
    return AVOCET_IGNORE;
}

/* ---- opening */
Test(host, a_sentence_of_a_plugin_is_handed_on_and_all_is_undone)
{
    const struct plugin_line lines[] = {
        {SCRIPTED_PLUGIN, "name", "a"},
        {SCRIPTED_PLUGIN, "fail", "the database is not there"},
        {SCRIPTED_PLUGIN, "name", "c"}};
    cr_assert_eq(host_with(lines, 3), ERR_INVALID);
    cr_assert_str_eq(error, "the database is not there");
    cr_assert_null(host);
    cr_assert_eq(scripted->opened, 1);
    cr_assert_eq(scripted->stopped, 1);
    cr_assert_eq(scripted->closed, 1);
}

Test(host, a_realm_without_plugins_has_no_answers)
{
    uint64_t exchange = 0;
    cr_assert_eq(host_with(NULL, 0), 0);
    cr_assert_not(host_asks(host, 0, HOST_AUTHENTICATE));
    cr_assert_not(host_asks(host, 7, HOST_AUTHENTICATE));
    cr_assert_eq(login("u", "p", 1), AVOCET_IGNORE);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "t", 1), AVOCET_IGNORE);
    cr_assert_eq(step("X", bytes_str(""), &exchange, 1), AVOCET_IGNORE);
    cr_assert_eq(exchange, 0);
}

Test(host, each_instance_is_opened_stopped_and_closed_once)
{
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    cr_assert_eq(scripted->opened, 2);
    cr_assert_eq(scripted->stopped, 0);
    host_stop(host);
    host_stop(host);
    cr_assert_eq(scripted->stopped, 2);
    cr_assert_eq(scripted->closed, 0);
    host_close(host);
    host = NULL;
    cr_assert_eq(scripted->stopped, 2);
    cr_assert_eq(scripted->closed, 2);
}

/* ---- the chain */
Test(host, the_first_answer_that_is_not_ignore_counts)
{
    static const struct {
        const char *username, *asked;
        int answer;
    } rows[] = {
        {"a:1", "a", AVOCET_ALLOW},
        {"a:2", "a", AVOCET_DENY},
        {"a:0b:1", "ab", AVOCET_ALLOW},
        {"a:0b:2", "ab", AVOCET_DENY},
        {"a:2b:1", "a", AVOCET_DENY},
        {"a:1b:2", "a", AVOCET_ALLOW},
        {"a:4b:1", "a", AVOCET_ERROR}, /* fails closed */
        {"a:5b:1", "a", AVOCET_BUSY},
        {"a:6b:1", "a", AVOCET_ERROR}, /* CONTINUE is for exchanges */
        {"a:9b:1", "a", AVOCET_ERROR},
        {"nobody", "ab", AVOCET_IGNORE},
    };
    scripted->authenticate = by_name;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        asked[0] = '\0';
        cr_expect_eq(login(rows[i].username, "p", 1), rows[i].answer, "%s",
                     rows[i].username);
        cr_expect_str_eq(asked, rows[i].asked);
    }
    cr_assert_eq(host_errors(host), 3);
}

Test(host, negative_answers_are_errors)
{
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    scripted->authenticate = by_name;
    cr_assert_eq(login("a:/", "p", 1), AVOCET_ERROR); /* '/' - '0' is -1 */
}

Test(host, later_counts_as_deny_where_the_answer_cannot_wait)
{
    scripted->authenticate = by_name;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    cr_assert_eq(login("a:3", "p", 0), AVOCET_DENY);
    cr_assert_eq(late.count, 0);
}

/* ---- late answers */
static _Atomic uint64_t requests[4];
static atomic_uint request_count;
static const struct avocet_host *services[4];

static int keep_request(struct scripted_state *s, const struct avocet_client *c,
                        const struct avocet_credentials *credentials,
                        uint64_t request)
{
    note(s);
    cr_assert_neq(request, 0);
    unsigned n = atomic_fetch_add(&request_count, 1) % 4;
    requests[n] = request;
    services[n] = s->host;
    return AVOCET_LATER;
}

Test(host, a_late_answer_is_given_to_its_asker_once)
{
    scripted->authenticate = keep_request;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    cr_assert_eq(login("u", "p", 17), AVOCET_LATER);
    cr_assert_eq(late.count, 0);
    services[0]->answer(services[0], requests[0], AVOCET_ALLOW, NULL);
    cr_assert_eq(late.count, 1);
    cr_assert_eq(late.v[0].what, HOST_AUTHENTICATE);
    cr_assert_eq(late.v[0].answer, AVOCET_ALLOW);
    cr_assert_eq(late.v[0].conn, 17);
    /* twice is an error of the plugin's and changes nothing */
    services[0]->answer(services[0], requests[0], AVOCET_DENY, NULL);
    services[0]->answer(services[0], 12345, AVOCET_ALLOW, NULL);
    services[0]->answer(services[0], 0, AVOCET_ALLOW, NULL);
    cr_assert_eq(late.count, 1);
    cr_assert_eq(host_errors(host), 3);
}

Test(host, what_one_passes_on_late_the_next_is_asked)
{
    scripted->authenticate = keep_request;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    cr_assert_eq(login("u", "p", 17), AVOCET_LATER);
    services[0]->answer(services[0], requests[0], AVOCET_IGNORE, NULL);
    cr_assert_eq(late.count, 0);
    cr_assert_str_eq(asked, "ab");
    cr_assert_neq(requests[0], requests[1]);
    /* the first has had its say */
    services[0]->answer(services[0], requests[0], AVOCET_ALLOW, NULL);
    cr_assert_eq(late.count, 0);
    services[1]->answer(services[1], requests[1], AVOCET_IGNORE, NULL);
    cr_assert_eq(late.count, 1);
    cr_assert_eq(late.v[0].answer, AVOCET_IGNORE);
}

static int by_password(struct scripted_state *s, const struct avocet_client *c,
                       const struct avocet_credentials *credentials,
                       uint64_t request)
{
    if (s->name[0] == 'a') {
        return keep_request(s, c, credentials, request);
    }
    bool right = username_is(c, "u") && credentials->password.size == 1 &&
                 credentials->password.data[0] == 'p' &&
                 bytes_equal_str(bytes_of(c->client_id.data, c->client_id.size),
                                 "client");
    return right ? AVOCET_ALLOW : AVOCET_DENY;
}

Test(host, the_next_is_given_what_the_first_was_given)
{
    scripted->authenticate = by_password;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    char password[] = "p";
    cr_assert_eq(login("u", password, 1), AVOCET_LATER);
    password[0] = 'x'; /* the asker's memory is its own again */
    services[0]->answer(services[0], requests[0], AVOCET_IGNORE, NULL);
    cr_assert_eq(late.v[0].answer, AVOCET_ALLOW);
}

Test(host, a_late_answer_that_does_not_exist_is_an_error)
{
    static const int wrong[] = {AVOCET_LATER, AVOCET_CONTINUE, 7, -1};
    scripted->authenticate = keep_request;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    for (unsigned i = 0; i < 4; i++) {
        cr_assert_eq(login("u", "p", 1), AVOCET_LATER);
        services[i]->answer(services[i], requests[i], wrong[i], NULL);
        cr_assert_eq(late.v[i].answer, AVOCET_ERROR);
    }
}

static int answer_first(struct scripted_state *s, const struct avocet_client *c,
                        const struct avocet_credentials *credentials,
                        uint64_t request)
{
    note(s);
    s->host->answer(s->host, request,
                    s->name[0] == 'a' ? AVOCET_IGNORE : AVOCET_ALLOW, NULL);
    return username_is(c, "twice") ? AVOCET_ALLOW : AVOCET_LATER;
}

Test(host, an_answer_may_come_before_its_callback_returns)
{
    scripted->authenticate = answer_first;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    cr_assert_eq(login("u", "p", 1), AVOCET_ALLOW);
    cr_assert_str_eq(asked, "ab");
    cr_assert_eq(late.count, 0);
    cr_assert_eq(login("twice", "p", 1), AVOCET_DENY);
    cr_assert_eq(late.count, 0);
    cr_assert_eq(host_errors(host), 1);
}

static void answer_from_thread(void *arg)
{
    struct scripted_state *s = arg;
    s->host->answer(s->host, requests[0], AVOCET_ALLOW, NULL);
}

static struct thread *answerer;

static int answer_meanwhile(struct scripted_state *s,
                            const struct avocet_client *c,
                            const struct avocet_credentials *credentials,
                            uint64_t request)
{
    requests[0] = request;
    answerer = thread_start("answer", answer_from_thread, s);
    return AVOCET_LATER;
}

Test(host, an_answer_may_come_while_its_callback_returns)
{
    scripted->authenticate = answer_meanwhile;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    unsigned at_once = 0;
    for (unsigned i = 0; i < 200; i++) {
        int answer = login("u", "p", 1);
        thread_join(answerer);
        at_once += answer == AVOCET_ALLOW ? 1 : 0;
        cr_assert(answer == AVOCET_ALLOW || answer == AVOCET_LATER);
        cr_assert_eq(late.count + at_once, i + 1);
    }
}

Test(host, questions_that_wait_are_bounded)
{
    unsigned waiting = 0;
    int answer = AVOCET_LATER;
    scripted->authenticate = keep_request;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    while ((answer = login("u", "p", 1)) == AVOCET_LATER) {
        waiting++;
        asked[0] = '\0';
        cr_assert_leq(waiting, SLOTS_MAX);
    }
    cr_assert_eq(answer, AVOCET_BUSY);
    cr_assert_eq(waiting, SLOTS_MAX);
    /* … and all are answered when the host stops */
    host_stop(host);
    cr_assert_eq(late.count, waiting);
    cr_assert_eq(late.v[0].answer, AVOCET_BUSY);
    cr_assert_eq(late.v[waiting - 1].answer, AVOCET_BUSY);
    cr_assert_eq(login("u", "p", 1), AVOCET_BUSY);
}

/* ---- stopping */
static void finish_job(void *arg, int cancelled)
{
    struct scripted_state *s = &scripted->states[0];
    uint64_t *request = arg;
    s->host->answer(s->host, *request,
                    cancelled != 0 ? AVOCET_ERROR : AVOCET_ALLOW, NULL);
    mem_free(request);
}

static void answer_in_stop(struct scripted_state *s)
{
    if (s->name[0] == 'a') {
        s->host->answer(s->host, requests[0], AVOCET_ALLOW, NULL);
        s->host->answer(s->host, requests[1], AVOCET_IGNORE, NULL);
        s->host->answer(s->host, requests[2], AVOCET_ERROR, NULL);
        cr_assert_eq(s->host->work(s->host, finish_job, s), 0);
    }
}

Test(host, what_is_answered_in_stop_is_taken_and_not_passed_on)
{
    scripted->authenticate = keep_request;
    scripted->stop = answer_in_stop;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    for (unsigned i = 0; i < 4; i++) {
        cr_assert_eq(login("u", "p", i + 1), AVOCET_LATER);
    }
    host_stop(host);
    cr_assert_str_eq(asked, "aaaa");
    cr_assert_eq(late.count, 4);
    cr_assert_eq(late.v[0].answer, AVOCET_ALLOW);
    for (unsigned i = 1; i < 4; i++) {
        cr_assert_eq(late.v[i].answer, AVOCET_BUSY);
    }
}

static int work_on_it(struct scripted_state *s, const struct avocet_client *c,
                      const struct avocet_credentials *credentials,
                      uint64_t request)
{
    uint64_t *r = mem_dup(&request, sizeof request);
    if (s->host->work(s->host, finish_job, r) == 0) {
        mem_free(r);
        return AVOCET_BUSY;
    }
    return AVOCET_LATER;
}

Test(host, unloading_waits_for_work_under_way)
{
    unsigned asked_count = 0;
    unsigned at_once = 0;
    scripted->authenticate = work_on_it;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    for (; asked_count < 600; asked_count++) {
        int answer = login("u", "p", 1);
        at_once += answer == AVOCET_ALLOW ? 1 : 0;
        cr_assert(answer == AVOCET_LATER || answer == AVOCET_ALLOW);
    }
    host_close(host);
    host = NULL;
    cr_assert_eq(late.count + at_once, asked_count);
    for (unsigned i = 0; i < late.count; i++) {
        cr_assert(late.v[i].answer == AVOCET_ALLOW ||
                  late.v[i].answer == AVOCET_BUSY);
    }
    cr_assert_eq(scripted->closed, 1);
}

/* ---- rights */
static int forbid(struct scripted_state *s, const struct avocet_client *c,
                  const struct avocet_act *act, uint64_t request)
{
    requests[0] = request;
    return act->action == AVOCET_PUBLISH && act->qos == 2 ? AVOCET_DENY
           : username_is(c, "late")                       ? AVOCET_LATER
                                                          : AVOCET_ALLOW;
}

Test(host, rights_may_be_given_later_by_plugins_that_say_so)
{
    scripted->authorise = forbid;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    cr_assert_eq(right("u", AVOCET_DELIVER, "t", 1), AVOCET_ALLOW);
    cr_assert_neq(requests[0], 0);
    cr_assert_eq(right("late", AVOCET_DELIVER, "t", 0), AVOCET_DENY);
    cr_assert_eq(requests[0], 0);
    cr_assert_eq(right("late", AVOCET_DELIVER, "t", 1), AVOCET_LATER);
    host_end();
    cr_assert_eq(late.count, 1);
    scripted->plugin.flags = 0;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    cr_assert_eq(right("late", AVOCET_DELIVER, "t", 1), AVOCET_DENY);
    cr_assert_eq(requests[0], 0);
}

/* ---- exchanges */
static int three_steps(struct scripted_state *s, const struct avocet_client *c,
                       const struct avocet_step *step, void **exchange,
                       struct avocet_result *result, uint64_t request)
{
    note(s);
    *exchange = s; /* anything that is not NULL */
    requests[0] = request;
    services[0] = s->host;
    if (step->data.size > 0 && step->data.data[0] == s->name[0]) {
        result->data = text_of("challenge");
        return step->data.size > 1 ? step->data.data[1] - '0' : AVOCET_CONTINUE;
    }
    return AVOCET_IGNORE;
}

static int next_step(struct scripted_state *s, const struct avocet_client *c,
                     const struct avocet_step *step, void *exchange,
                     struct avocet_result *result, uint64_t request)
{
    note(s);
    cr_assert_eq(exchange, s);
    requests[0] = request;
    services[0] = s->host;
    result->data = text_of("proof");
    result->username = text_of("somebody");
    return step->data.data[0] - '0';
}

static void with_exchanges(void)
{
    scripted->start = three_steps;
    scripted->next = next_step;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
}

Test(host, an_exchange_stays_with_the_plugin_that_took_it)
{
    uint64_t x = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("b"), &x, 1), AVOCET_CONTINUE);
    cr_assert_neq(x, 0);
    cr_assert(bytes_equal_str(buf_bytes(&said), "challenge"));
    cr_assert_eq(scripted->ended, 1); /* a's: it passed it on */
    cr_assert_eq(step("M", bytes_str("6"), &x, 1), AVOCET_CONTINUE);
    cr_assert_eq(step("M", bytes_str("1"), &x, 1), AVOCET_ALLOW);
    cr_assert(bytes_equal_str(buf_bytes(&said), "proof"));
    cr_assert(bytes_equal_str(buf_bytes(&proved), "somebody"));
    cr_assert_str_eq(asked, "abbb");
    cr_assert_eq(scripted->ended, 2);
    /* it is over: the number is not known any more */
    cr_assert_eq(step("M", bytes_str("1"), &x, 1), AVOCET_BUSY);
    host_exchange_end(host, x);
    cr_assert_eq(scripted->ended, 2);
}

Test(host, an_exchange_that_nobody_takes_is_ended)
{
    uint64_t x = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("c"), &x, 1), AVOCET_IGNORE);
    cr_assert_eq(scripted->ended, 2);
}

Test(host, a_later_step_is_not_passed_on)
{
    uint64_t x = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("a"), &x, 1), AVOCET_CONTINUE);
    cr_assert_eq(step("M", bytes_str("0"), &x, 1), AVOCET_ERROR);
    cr_assert_str_eq(asked, "aa");
    cr_assert_eq(scripted->ended, 1);
}

Test(host, a_session_may_end_an_exchange_between_two_steps)
{
    uint64_t x = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("a"), &x, 1), AVOCET_CONTINUE);
    host_exchange_end(host, x);
    cr_assert_eq(scripted->ended, 1);
    host_exchange_end(host, x);
    host_exchange_end(host, 0);
    cr_assert_eq(scripted->ended, 1);
}

Test(host, an_exchange_that_is_abandoned_in_a_step_ends_with_its_answer)
{
    uint64_t x = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("a3"), &x, 1), AVOCET_LATER);
    host_exchange_end(host, x);
    cr_assert_eq(scripted->ended, 0);
    struct avocet_result r = {.struct_size = sizeof r,
                              .data = text_of("more"),
                              .username = text_of("")};
    services[0]->answer(services[0], requests[0], AVOCET_CONTINUE, &r);
    cr_assert_eq(late.count, 1);
    cr_assert_eq(scripted->ended, 1);
    cr_assert_eq(step("M", bytes_str("1"), &x, 1), AVOCET_BUSY);
}

Test(host, a_late_step_goes_on_where_it_was)
{
    uint64_t x = 0;
    with_exchanges();
    struct avocet_result r = {.struct_size = sizeof r,
                              .data = text_of("late challenge"),
                              .username = text_of("x")};
    cr_assert_eq(step("M", bytes_str("a3"), &x, 5), AVOCET_LATER);
    /* while it is under way no other step is taken */
    uint64_t same = x;
    cr_assert_eq(step("M", bytes_str("1"), &same, 5), AVOCET_BUSY);
    services[0]->answer(services[0], requests[0], AVOCET_CONTINUE, &r);
    cr_assert_eq(late.v[0].answer, AVOCET_CONTINUE);
    cr_assert_str_eq(late.v[0].data, "late challenge");
    cr_assert_eq(step("M", bytes_str("3"), &x, 5), AVOCET_LATER);
    services[0]->answer(services[0], requests[0], AVOCET_ALLOW, &r);
    cr_assert_eq(late.v[1].answer, AVOCET_ALLOW);
    cr_assert_str_eq(late.v[1].username, "x");
    cr_assert_eq(scripted->ended, 1);
}

Test(host, a_late_first_step_may_be_passed_on)
{
    uint64_t x = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("a3"), &x, 5), AVOCET_LATER);
    services[0]->answer(services[0], requests[0], AVOCET_IGNORE, NULL);
    cr_assert_str_eq(asked, "ab");
    cr_assert_eq(late.v[0].answer, AVOCET_IGNORE); /* b does not know "a3" */
    cr_assert_eq(scripted->ended, 2);
}

Test(host, exchanges_under_way_are_ended_before_the_plugin_is_closed)
{
    uint64_t idle = 0;
    uint64_t busy = 0;
    uint64_t left = 0;
    with_exchanges();
    cr_assert_eq(step("M", bytes_str("a"), &idle, 1), AVOCET_CONTINUE);
    cr_assert_eq(step("M", bytes_str("a3"), &busy, 2), AVOCET_LATER);
    cr_assert_eq(step("M", bytes_str("a3"), &left, 3), AVOCET_LATER);
    host_exchange_end(host, left);
    host_stop(host);
    cr_assert_eq(scripted->ended, 3);
    cr_assert_eq(late.count, 2);
    cr_assert_eq(late.v[0].answer, AVOCET_BUSY);
    host_exchange_end(host, idle);
    host_exchange_end(host, busy);
    cr_assert_eq(scripted->ended, 3);
}

Test(host, an_exchange_of_another_host_is_refused)
{
    uint64_t x = 0;
    with_exchanges();
    struct host *old = host;
    cr_assert_eq(step("M", bytes_str("a"), &x, 1), AVOCET_CONTINUE);
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    asked[0] = '\0';
    uint64_t foreign = x;
    cr_assert_eq(step("M", bytes_str("1"), &foreign, 1), AVOCET_BUSY);
    host_exchange_end(host, x);
    cr_assert_str_eq(asked, "");
    cr_assert_eq(scripted->ended, 0);
    host_close(old);
    cr_assert_eq(scripted->ended, 1);
    host_exchange_end(host, x);
}

Test(host, results_that_are_too_large_are_errors)
{
    uint64_t x = 0;
    static char large[65537];
    with_exchanges();
    struct avocet_result r = {.struct_size = sizeof r,
                              .data = {.data = large, .size = 65536},
                              .username = text_of("")};
    cr_assert_eq(step("M", bytes_str("a3"), &x, 5), AVOCET_LATER);
    services[0]->answer(services[0], requests[0], AVOCET_CONTINUE, &r);
    cr_assert_eq(late.v[0].answer, AVOCET_ERROR);
    cr_assert_eq(scripted->ended, 1);
}

/* ---- keys and events */
static size_t some_key(struct scripted_state *s, uint32_t listener,
                       const char *hint, const char *identity, uint8_t *key,
                       size_t size)
{
    if (strcmp(identity, s->name) != 0) {
        return strcmp(identity, "huge") == 0 ? size + 1 : 0;
    }
    key[0] = (uint8_t)s->name[0];
    cr_assert_str_eq(hint, "");
    return 1;
}

Test(host, keys_are_asked_for_in_order)
{
    uint8_t key[4];
    scripted->key = some_key;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    cr_assert(host_has_keys(host, 0));
    cr_assert_not(host_has_keys(host, 1));
    cr_assert_eq(key_of(0, NULL, "b", key, sizeof key), 1);
    cr_assert_eq(key[0], 'b');
    cr_assert_eq(key_of(0, NULL, "c", key, sizeof key), 0);
    cr_assert_eq(key_of(0, NULL, "huge", key, sizeof key), 0);
    cr_assert_eq(key_of(3, NULL, "b", key, sizeof key), 0);
    host_stop(host);
    cr_assert_eq(key_of(0, NULL, "b", key, sizeof key), 0);
}

static int last_event, last_reason;

static void take_event(struct scripted_state *s, const struct avocet_client *c,
                       int event, uint8_t reason)
{
    note(s);
    last_event = event;
    last_reason = reason;
}

Test(host, all_hear_of_events)
{
    struct avocet_client c = client_named("u");
    scripted->event = take_event;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    host_event(host, 0, &c, AVOCET_DISCONNECTED, 0x8E);
    cr_assert_str_eq(asked, "ab");
    cr_assert_eq(last_event, AVOCET_DISCONNECTED);
    cr_assert_eq(last_reason, 0x8E);
    host_event(host, 9, &c, AVOCET_CONNECTED, 0);
    host_stop(host);
    host_event(host, 0, &c, AVOCET_CONNECTED, 0);
    cr_assert_str_eq(asked, "ab");
}

Test(host, services_do_what_they_say)
{
    uint8_t a[32] = {0};
    uint8_t b[32] = {0};
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    const struct avocet_host *s = scripted->states[0].host;
    cr_assert_eq(s->abi, AVOCET_PLUGIN_ABI);
    cr_assert_eq(s->struct_size, sizeof(struct avocet_host));
    s->random(a, sizeof a);
    cr_assert_eq(s->equal(a, b, sizeof a), 0);
    cr_assert_eq(s->equal(a, a, sizeof a), 1);
    cr_assert_eq(s->equal(a, b, 0), 1);
    cr_assert_gt(s->now_ms(), 0);
    s->log(s, AVOCET_LOG_DEBUG, "not shown");
    s->log(s, 99, "a level that does not exist\n\x1b[2J");
}

/* The configuration that they come from may be gone before the plugin is. */
Test(host, options_live_as_long_as_the_plugin)
{
    char value[] = "a";
    const struct plugin_line line = {SCRIPTED_PLUGIN, "name", value};
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
    value[0] = 'x';
    cr_assert_str_eq(scripted->states[0].name, "a");
}

/* ---- ticks and HTTP */
static atomic_uint ticks;
static atomic_bool ticking;

static void on_tick(void *state)
{
    cr_assert_not(atomic_exchange(&ticking, true), "two at a time");
    (void)nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL);
    atomic_fetch_add(&ticks, 1);
    atomic_store(&ticking, false);
}

Test(host, a_plugin_is_told_of_each_second_until_it_is_stopped)
{
    scripted->plugin.tick = on_tick;
    cr_assert_eq(host_with(two, 2), 0, "%s", error);
    while (atomic_load(&ticks) < 4) { /* two plugins, two seconds */
        (void)sched_yield();
    }
    host_stop(host);
    cr_assert_not(atomic_load(&ticking));
    cr_assert_eq(scripted->stopped, 2);
}

static atomic_int http_status;
static char http_json[64];

static int on_http(void *state, const struct avocet_http_request *request,
                   const struct avocet_http_answer *answer)
{
    answer->write(answer, "{\"route\":\"", 10);
    answer->write(answer, request->route.data, request->route.size);
    answer->write(answer, "\"}", 2);
    return (int)request->query.size;
}

static void on_http_done(void *ctx, int status, struct bytes json)
{
    (void)snprintf(http_json, sizeof http_json, "%.*s", (int)json.len,
                   (const char *)json.p);
    atomic_store(&http_status, status);
}

/* The status is as long as the query. */
static int http(const char *plugin, int status)
{
    static char query[1000];
    const struct avocet_http_request request = {
        .struct_size = sizeof request,
        .route = text_of("a"),
        .query = {.data = query, .size = (size_t)status}};
    atomic_store(&http_status, 0);
    int rc = host_http(host, bytes_str(plugin), &request, on_http_done, NULL);
    while (rc == 0 && atomic_load(&http_status) == 0) {
        (void)sched_yield();
    }
    return rc;
}

Test(host, a_plugin_answers_calls_of_its_routes)
{
    scripted->plugin.http = on_http;
    cr_assert_eq(host_with(one, 1), 0, "%s", error);
    cr_assert_eq(http("other", 200), ERR_NOTFOUND);
    cr_assert_eq(http("scripted", 201), 0);
    cr_assert_eq(http_status, 201);
    cr_assert_str_eq(http_json, "{\"route\":\"a\"}");
    cr_assert_eq(http("scripted", 700), 0);
    cr_assert_eq(http_status, 500, "700 is no status");
    cr_assert_str_eq(http_json, "");
    cr_assert_eq(host_errors(host), 1);
    host_stop(host);
    cr_assert_eq(http("scripted", 200), ERR_BUSY);
}
