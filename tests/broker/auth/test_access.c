#include "broker/auth/access.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/session/session.h"
#include "tests/plugins/scripted.h"
#include "tests/plugins/text_file.h"

#include <dlfcn.h>

static char error[256];
static struct config config;
static struct access *rights;
static struct scripted *scripted;
static struct inbox *inbox;

/* ---- late answers */
static struct exchange_access *answers[64];
static unsigned answer_count;

static void on_item(void *ctx, struct inbox_item *item)
{
    cr_assert_eq(item->type, EXCHANGE_ACCESS);
    cr_assert_lt(answer_count, 64);
    answers[answer_count++] = (struct exchange_access *)(void *)item;
}

static struct exchange_access *await_answer(void)
{
    unsigned before = answer_count;
    while (answer_count == before) {
        cr_assert(inbox_wait(inbox, 20000), "no answer came");
    }
    return answers[before];
}

/* ---- the fixture: listener 0 for users only, 1 for anonymous clients too,
 * 2 of a realm of its own */
static void setup(void)
{
    config_init(&config);
    config.listener_count = 3;
    config.listeners[0] = (struct listener_options){.name = "tcp:closed"};
    config.listeners[1] = (struct listener_options){
        .name = "tcp:open", .policy = {.anonymous = true}};
    config.listeners[2] = (struct listener_options){
        .name = "tcp:other", .policy = {.anonymous = true, .realm = 1}};
    config.realm_count = 2;
    inbox = inbox_create(NULL, on_item, NULL);
}

static struct plugin_spec specs[2][4];
static struct plugin_option options[2][4];

static void add_plugin(unsigned realm, const char *plugin, const char *option,
                       const char *value)
{
    struct plugin_realm *r = &config.realms[realm];
    size_t n = r->plugin_count++;
    r->plugins = specs[realm];
    options[realm][n] = (struct plugin_option){
        .name = (char *)(uintptr_t)option, .value = (char *)(uintptr_t)value};
    specs[realm][n] =
        (struct plugin_spec){.plugin = (char *)(uintptr_t)plugin,
                             .options = &options[realm][n],
                             .option_count = option != NULL ? 1 : 0};
}

static void open_rights(void)
{
    cr_assert_eq(access_open(&rights, &config, error), 0, "%s", error);
}

/* As a reload does. */
static void open_anew(void)
{
    access_unref(rights);
    open_rights();
}

static void with_file(const char *plugin, const char *text)
{
    add_plugin(0, plugin, "file", text_file(text));
}

static void with_script(void)
{
    void *library = dlopen(SCRIPTED_PLUGIN, RTLD_NOW | RTLD_LOCAL);
    cr_assert_not_null(library, "%s", dlerror());
    scripted = dlsym(library, "scripted");
    add_plugin(0, SCRIPTED_PLUGIN, NULL, NULL);
}

static void teardown(void)
{
    access_unref(rights);
    inbox_destroy(inbox);
    for (unsigned i = 0; i < answer_count; i++) {
        exchange_free(&answers[i]->item);
    }
    for (unsigned r = 0; r < 2; r++) { /* the specifications are static */
        config.realms[r] = (struct plugin_realm){0};
    }
    config_close(&config);
    text_files_remove();
}

TestSuite(access, .init = setup, .fini = teardown, .timeout = 60);

/* ---- asking */
static struct session_question question = {.conn = 7, .ticket = 1};

static struct session_identity identity(unsigned listener, const char *username)
{
    question.inbox = inbox;
    return (struct session_identity){.client_id = bytes_str("c"),
                                     .username = bytes_str(username),
                                     .peer = bytes_str("127.0.0.1"),
                                     .listener = listener};
}

/* NULL: not given. */
static uint8_t come(unsigned listener, const char *username,
                    const char *password)
{
    struct session_identity who = identity(listener, username);
    struct session_credentials c = {.has_username = username != NULL,
                                    .has_password = password != NULL,
                                    .password = bytes_str(password)};
    const struct session_access t = access_table(rights);
    return t.authenticate(t.ctx, &who, &c, &question);
}

static uint8_t come_awaited(unsigned listener, const char *username,
                            const char *password)
{
    uint8_t reason = come(listener, username, password);
    return reason == SESSION_ACCESS_LATER ? await_answer()->reason : reason;
}

static uint8_t come_proved(unsigned listener, struct bytes username)
{
    struct session_identity who = identity(listener, NULL);
    who.username = username;
    struct session_credentials c = {.has_username = true, .proved = true};
    const struct session_access t = access_table(rights);
    return t.authenticate(t.ctx, &who, &c, &question);
}

static enum session_decision ask(unsigned listener, const char *username,
                                 enum session_action action, const char *topic,
                                 bool may_wait)
{
    struct session_identity who = identity(listener, username);
    struct session_request r = {.action = action, .topic = bytes_str(topic)};
    const struct session_access t = access_table(rights);
    return t.allow(t.ctx, &who, &r, may_wait ? &question : NULL);
}

static bool may(unsigned listener, const char *username,
                enum session_action action, const char *topic)
{
    return ask(listener, username, action, topic, true) == SESSION_ALLOW;
}

static bool decides(unsigned listener, enum session_action action)
{
    const struct session_access t = access_table(rights);
    return t.decides(t.ctx, listener, action);
}

static bool may_late(const char *listener, const char *user, const char *topic)
{
    const struct machine_late late = {.username = bytes_str(user),
                                      .listener = bytes_str(listener),
                                      .message.topic = bytes_str(topic)};
    return access_allow_late(rights, &late);
}

#define PUBLISH   SESSION_ACTION_PUBLISH
#define SUBSCRIBE SESSION_ACTION_SUBSCRIBE
#define DELIVER   SESSION_ACTION_DELIVER

#define SHA512                                                                 \
    "$6$AQIDBAUGBwgJCgsM$VAE4iiG4X8R0u8r7L6jZAUj8HcNCmOJkImcb96pY+1NnTcLQa"    \
    "lDWS+60RpHU0swm8QXqKGBl65uEAilSL4tDvQ=="
#define SECRET                                                                 \
    "$7$101$1MPlZcAQK4I2sHl7$fbB0bllX6hdhAJ6u8f/D6Qsn3e4SP8MgCpu3YFxdVz/ww"    \
    "kj2KQ0eaxk7wTUFgLzyUIEp2garaDetOG3nh3aaTA=="

/* ---- without plugins */
Test(access, nobody_comes_in_where_the_listener_does_not_allow_it)
{
    open_rights();
    cr_assert_eq(come(0, NULL, NULL), REASON_NOT_AUTHORIZED);
}

Test(access, a_name_that_nothing_can_check_opens_no_door)
{
    open_rights();
    cr_assert_eq(come(0, "admin", NULL), REASON_NOT_AUTHORIZED);
    cr_assert_eq(come(0, "admin", "x"), REASON_NOT_AUTHORIZED);
    cr_assert_eq(come(0, NULL, "x"), REASON_NOT_AUTHORIZED);
}

Test(access, everybody_comes_in_where_the_listener_allows_it)
{
    open_rights();
    cr_assert_eq(come(1, NULL, NULL), REASON_SUCCESS);
    cr_assert_eq(come(1, "label", NULL), REASON_SUCCESS);
    cr_assert_eq(come(1, "label", "x"), REASON_SUCCESS);
}

Test(access, a_listener_that_is_not_known_lets_nobody_in_and_nothing_through)
{
    static const unsigned listeners[] = {3, 17, UINT32_MAX};
    open_rights();
    for (size_t i = 0; i < 3; i++) {
        unsigned l = listeners[i];
        cr_expect_eq(come(l, NULL, NULL), REASON_NOT_AUTHORIZED);
        cr_expect_eq(come_proved(l, bytes_str("u")), REASON_NOT_AUTHORIZED);
        cr_expect(decides(l, DELIVER));
        cr_expect_not(may(l, NULL, DELIVER, "a"));
    }
    config.listeners[2].policy.realm = 2;
    open_anew();
    cr_assert_eq(come(2, NULL, NULL), REASON_NOT_AUTHORIZED);
    cr_assert_not(may(2, NULL, DELIVER, "a"));
    cr_assert_not(may_late("tcp:other", "", "a"));
}

Test(access, nobody_publishes_the_brokers_own_topics)
{
    static const char *const topics[] = {"$SYS", "$SYS/", "$SYS/broker/uptime"};
    for (unsigned allowed = 0; allowed < 2; allowed++) {
        /* Allowed, but nobody gives the right. */
        config.limits.system_publish = allowed != 0;
        open_anew();
        for (size_t i = 0; i < 3; i++) {
            cr_expect_not(may(1, NULL, PUBLISH, topics[i]));
            cr_expect_not(may_late("tcp:open", "", topics[i]));
        }
    }
}

Test(access, topics_that_only_look_alike_are_free)
{
    static const char *const topics[] = {"$SYSTEM", "$SYS2/a", "$sys/a", "$SY",
                                         "a/$SYS",  "$",       "a"};
    open_rights();
    for (size_t i = 0; i < sizeof(topics) / sizeof(topics[0]); i++) {
        cr_expect(may(1, NULL, PUBLISH, topics[i]), "%s", topics[i]);
    }
}

Test(access, the_brokers_own_topics_can_be_read)
{
    open_rights();
    cr_assert(may(1, NULL, SUBSCRIBE, "$SYS/#"));
    cr_assert(may(1, NULL, DELIVER, "$SYS/broker/uptime"));
}

Test(access, without_plugins_nothing_is_decided)
{
    open_rights();
    cr_assert_not(decides(1, PUBLISH));
    cr_assert_not(decides(1, SUBSCRIBE));
    cr_assert_not(decides(1, DELIVER));
    cr_assert_not(access_decides(rights));
    cr_assert(may_late("", "u", "a"));
}

/* ---- names that the transport proved (RELIABILITY class: identities from
 * certificates and proxies that nobody looked at) */
Test(access, a_proved_name_needs_no_password_but_must_be_a_name)
{
    static const char *const good[] = {"client", "CN=a,O=b", "\xc3\xa4", "a+b"};
    static const struct {
        const char *p;
        size_t len;
    } bad[] = {{"", 0},         {"a\0b", 3},         {"a\n", 2},
               {"\x1b[2J", 4},  {"a\x7f", 2},        {"\xff", 1},
               {"\xc2\x85", 2}, {"\xed\xa0\x80", 3}, {"\xc0\x80", 2}};
    with_file("password-file", "u:" SHA512 "\n");
    open_rights();
    for (size_t i = 0; i < sizeof good / sizeof good[0]; i++) {
        cr_expect_eq(come_proved(0, bytes_str(good[i])), REASON_SUCCESS, "%s",
                     good[i]);
    }
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        cr_expect_eq(come_proved(1, bytes_of(bad[i].p, bad[i].len)),
                     REASON_BAD_USER_OR_PASSWORD, "%zu", i);
    }
}

/* ---- a password file */
Test(access, a_password_file_decides_who_comes_in)
{
    with_file("password-file", "fast:" SHA512 "\nslow:" SECRET "\n");
    open_rights();
    cr_assert_eq(come(0, "fast", "password"), REASON_SUCCESS);
    cr_assert_eq(come(0, "fast", "wrong"), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come_awaited(0, "slow", "secret"), REASON_SUCCESS);
    cr_assert_eq(come_awaited(0, "slow", "wrong"), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come_awaited(0, "nobody", "x"), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come(0, "fast", NULL), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come(0, NULL, NULL), REASON_NOT_AUTHORIZED);
    cr_assert_eq(come(0, NULL, "password"), REASON_NOT_AUTHORIZED);
    /* once in, everything is allowed: nothing gives rights */
    cr_assert_not(decides(0, PUBLISH));
    cr_assert(may(0, "fast", PUBLISH, "a"));
}

Test(access, an_open_listener_lets_in_who_gives_no_name_but_no_wrong_name)
{
    with_file("password-file", "fast:" SHA512 "\n");
    open_rights();
    cr_assert_eq(come(1, NULL, NULL), REASON_SUCCESS);
    cr_assert_eq(come(1, "fast", "password"), REASON_SUCCESS);
    cr_assert_eq(come(1, "fast", "wrong"), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come_awaited(1, "nobody", "x"), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come_awaited(1, "", "x"), REASON_BAD_USER_OR_PASSWORD);
    cr_assert_eq(come(1, "nobody", NULL), REASON_BAD_USER_OR_PASSWORD);
}

/* CVE-2018-20145, per listener: the files of one realm are not another's. */
Test(access, realms_have_their_own_plugins)
{
    with_file("password-file", "fast:" SHA512 "\n");
    with_file("acl-file", "user fast\ntopic read r\n");
    open_rights();
    cr_assert_eq(come(2, "anybody", "x"), REASON_SUCCESS);
    cr_assert(may(2, "anybody", PUBLISH, "a"));
    cr_assert_not(decides(2, DELIVER));
    cr_assert(decides(1, DELIVER));
    cr_assert_not(may(1, NULL, PUBLISH, "a"));
    cr_assert(access_decides(rights));
    /* late publications are judged by the listener that they came through */
    cr_assert(may_late("tcp:other", "", "a"));
    cr_assert_not(may_late("tcp:open", "", "a"));
    cr_assert_not(may_late("tcp:closed", "", "a"));
    cr_assert_not(may_late("", "", "a"));
    cr_assert_not(may_late("tcp:unknown", "", "a"));
    cr_assert_not(may_late("tcp:othe", "", "a"));
}

/* CVE-2017-7652: what cannot be read is no reason to go on without. */
Test(access, files_that_are_not_there_or_wrong_open_nothing)
{
    add_plugin(0, "acl-file", "file", "/nowhere/acl");
    cr_assert_eq(access_open(&rights, &config, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "/nowhere/acl cannot be opened"));
    config.realms[0].plugin_count = 0;
    with_file("password-file", "a:plain\n");
    cr_assert_eq(access_open(&rights, &config, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "plain-text password"));
    cr_assert_null(rights);
}

/* ---- an ACL file */
Test(access, an_acl_file_decides_every_action)
{
    with_file("acl-file", "topic read r/#\nuser u\ntopic write w/#\n"
                          "topic write $SYS/x\n");
    open_rights();
    cr_assert(decides(1, PUBLISH));
    cr_assert(decides(1, SUBSCRIBE));
    cr_assert(decides(1, DELIVER));
    cr_assert(may(1, NULL, DELIVER, "r/1"));
    cr_assert_not(may(1, NULL, PUBLISH, "r/1"));
    cr_assert(may(1, NULL, SUBSCRIBE, "#"));
    cr_assert(may(1, "u", PUBLISH, "w/1"));
    cr_assert_not(may(1, "u", DELIVER, "r/1"));
    cr_assert(may_late("tcp:open", "u", "w/1"));
    cr_assert_not(may_late("tcp:open", "", "w/1"));
    /* system topics want both: the setting and the right */
    cr_assert_not(may(1, "u", PUBLISH, "$SYS/x"));
    cr_assert_not(may_late("tcp:open", "u", "$SYS/x"));
    config.limits.system_publish = true;
    open_anew();
    cr_assert(may(1, "u", PUBLISH, "$SYS/x"));
    cr_assert_not(may(1, "u", PUBLISH, "$SYS/y"));
    cr_assert_not(may(1, NULL, PUBLISH, "$SYS/x"));
    cr_assert(may_late("tcp:open", "u", "$SYS/x"));
}

/* CVE-2018-12550 */
Test(access, an_empty_acl_file_denies_everything)
{
    with_file("acl-file", "");
    open_rights();
    cr_assert_not(may(1, NULL, PUBLISH, "a"));
    cr_assert_not(may(1, NULL, DELIVER, "a"));
    cr_assert_not(may_late("", "", "a"));
}

/* ---- plugins that fail, ignore, or take their time */
static int the_answer;
static uint64_t request;
static unsigned asked;

static int login(struct scripted_state *s, const struct avocet_client *client,
                 const struct avocet_credentials *credentials, uint64_t r)
{
    asked++;
    request = r;
    return the_answer;
}

static int authorise(struct scripted_state *s,
                     const struct avocet_client *client,
                     const struct avocet_act *act, uint64_t r)
{
    asked++;
    request = r;
    return the_answer;
}

static void answer(int with)
{
    const struct avocet_host *h = scripted->states[0].host;
    h->answer(h, request, with, NULL);
}

Test(access, plugins_answers_to_a_login_become_reasons)
{
    static const struct {
        int answer;
        uint8_t with_name, anonymous, closed;
    } rows[] = {
        {AVOCET_ALLOW, 0, 0, 0x87},      {AVOCET_DENY, 0x86, 0x87, 0x87},
        {AVOCET_IGNORE, 0x86, 0, 0x87},  {AVOCET_ERROR, 0x88, 0x88, 0x87},
        {AVOCET_BUSY, 0x89, 0x89, 0x87}, {42, 0x88, 0x88, 0x87},
    };
    with_script();
    scripted->authenticate = login;
    open_rights();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        the_answer = rows[i].answer;
        cr_expect_eq(come(1, "u", "p"), rows[i].with_name, "%d", the_answer);
        cr_expect_eq(come(1, NULL, NULL), rows[i].anonymous, "%d", the_answer);
        /* no credentials on a closed listener: no plugin is asked */
        cr_expect_eq(come(0, NULL, NULL), rows[i].closed, "%d", the_answer);
    }
    cr_assert_eq(asked, 12);
    the_answer = AVOCET_LATER;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_expect_eq(come(1, "u", "p"), SESSION_ACCESS_LATER);
        answer(rows[i].answer);
        cr_expect_eq(await_answer()->reason, rows[i].with_name, "%d",
                     rows[i].answer);
        cr_expect_eq(come(1, NULL, NULL), SESSION_ACCESS_LATER);
        answer(rows[i].answer);
        cr_expect_eq(await_answer()->reason, rows[i].anonymous, "%d",
                     rows[i].answer);
    }
}

/* A token instead of a user name (5.0 allows it). */
Test(access, a_password_alone_is_shown_to_plugins)
{
    with_script();
    scripted->authenticate = login;
    open_rights();
    the_answer = AVOCET_ALLOW;
    cr_assert_eq(come(0, NULL, "token"), REASON_SUCCESS);
    the_answer = AVOCET_IGNORE;
    cr_assert_eq(come(0, NULL, "token"), REASON_NOT_AUTHORIZED);
}

Test(access, rights_fail_closed)
{
    static const int denied[] = {AVOCET_DENY, AVOCET_IGNORE, AVOCET_ERROR,
                                 AVOCET_BUSY, 42};
    with_script();
    scripted->authorise = authorise;
    open_rights();
    for (size_t i = 0; i < sizeof denied / sizeof denied[0]; i++) {
        the_answer = denied[i];
        cr_expect_not(may(1, "u", PUBLISH, "a"), "%d", the_answer);
        cr_expect_not(may(1, "u", SUBSCRIBE, "a"), "%d", the_answer);
        cr_expect_not(may(1, "u", DELIVER, "a"), "%d", the_answer);
        cr_expect_not(may_late("tcp:open", "u", "a"), "%d", the_answer);
    }
    the_answer = AVOCET_LATER;
    cr_assert_not(may_late("tcp:open", "u", "a"));
    cr_assert_eq(ask(1, "u", DELIVER, "a", false), SESSION_DENY);
    the_answer = AVOCET_ALLOW;
    cr_assert(may(1, "u", PUBLISH, "a"));
    cr_assert(may_late("tcp:open", "u", "a"));
}

Test(access, a_late_answer_says_whom_it_is_for)
{
    with_script();
    scripted->authenticate = login;
    the_answer = AVOCET_LATER;
    open_rights();
    cr_assert_eq(come(0, "u", "p"), SESSION_ACCESS_LATER);
    answer(AVOCET_ALLOW);
    cr_assert_eq(await_answer()->ticket, question.ticket);
    cr_assert_eq(answers[0]->conn, question.conn);
}

Test(access, a_right_that_comes_late_is_there_when_it_is_asked_for_again)
{
    with_script();
    scripted->authorise = authorise;
    open_rights();
    the_answer = AVOCET_LATER;
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_LATER);
    answer(AVOCET_ALLOW);
    cr_assert_eq(await_answer()->reason, REASON_SUCCESS);
    /* for that topic, action and connection, and once */
    cr_assert_eq(ask(1, "u", PUBLISH, "b", true), SESSION_LATER);
    cr_assert_eq(ask(1, "u", SUBSCRIBE, "a", true), SESSION_LATER);
    question.conn++;
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_LATER);
    question.conn--;
    question.ticket++;
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_ALLOW);
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_LATER);
    answer(AVOCET_DENY);
    cr_assert_eq(await_answer()->reason, REASON_NOT_AUTHORIZED);
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_DENY);
}

Test(access, a_reload_forgets_what_came_late)
{
    with_script();
    scripted->authorise = authorise;
    open_rights();
    the_answer = AVOCET_LATER;
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_LATER);
    answer(AVOCET_ALLOW);
    (void)await_answer();
    open_anew();
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_LATER);
}

/* ---- stopping */
Test(access, when_it_has_stopped_all_is_answered_and_all_is_refused)
{
    with_script();
    scripted->authenticate = login;
    scripted->authorise = authorise;
    open_rights();
    the_answer = AVOCET_LATER;
    cr_assert_eq(come(1, "u", "p"), SESSION_ACCESS_LATER);
    cr_assert_eq(ask(1, "u", PUBLISH, "a", true), SESSION_LATER);
    access_stop(rights);
    cr_assert(inbox_wait(inbox, 1000));
    cr_assert_eq(answer_count, 2);
    the_answer = AVOCET_ALLOW;
    cr_assert_eq(come(1, "u", "p"), REASON_SERVER_BUSY);
    cr_assert_eq(ask(1, "u", PUBLISH, "b", true), SESSION_DENY);
    cr_assert_eq(asked, 2);
    access_stop(rights);
}

Test(access, the_last_reference_closes)
{
    with_script();
    open_rights();
    cr_assert_eq(access_ref(rights), rights);
    access_unref(rights);
    cr_assert_eq(scripted->closed, 0);
    access_unref(rights);
    rights = NULL;
    cr_assert_eq(scripted->closed, 1);
    access_unref(NULL);
}

/* ---- enhanced authentication */
static const char *name_to_prove;

static int start(struct scripted_state *s, const struct avocet_client *client,
                 const struct avocet_step *step, void **exchange,
                 struct avocet_result *result, uint64_t r)
{
    request = r;
    if (step->method.size != 1) {
        return AVOCET_IGNORE;
    }
    *exchange = s;
    result->data = (struct avocet_text){.data = "first", .size = 5};
    result->username = (struct avocet_text){
        .data = name_to_prove != NULL ? name_to_prove : "",
        .size = name_to_prove != NULL ? strlen(name_to_prove) : 0};
    return the_answer;
}

static void *state;
static struct buf reply, username;

static uint8_t step(const char *method, const char *connect_name)
{
    struct session_identity who = identity(0, connect_name);
    struct session_step s = {.method = bytes_str(method),
                             .state = &state,
                             .reply = &reply,
                             .username = &username};
    const struct session_access t = access_table(rights);
    buf_close(&reply);
    buf_close(&username);
    return t.exchange(t.ctx, &who, &s, &question);
}

static void with_exchange(void)
{
    with_script();
    scripted->start = start;
    scripted->next = NULL; /* denies */
    open_rights();
}

Test(access, an_exchange_proves_who_the_client_is)
{
    with_exchange();
    the_answer = AVOCET_ALLOW;
    name_to_prove = "u";
    cr_assert_eq(step("M", NULL), REASON_SUCCESS);
    cr_assert(bytes_equal_str(buf_bytes(&username), "u"));
    cr_assert(bytes_equal_str(buf_bytes(&reply), "first"));
    cr_assert_null(state);
    cr_assert_eq(scripted->ended, 1);
    cr_assert_eq(step("M", "u"), REASON_SUCCESS);
    /* not under one name with the proof of another */
    cr_assert_eq(step("M", "v"), REASON_NOT_AUTHORIZED);
    cr_assert_eq(username.len, 0);
    cr_assert_null(state);
    /* nor under one that is none */
    name_to_prove = "u\n";
    cr_assert_eq(step("M", NULL), REASON_NOT_AUTHORIZED);
    buf_close(&reply);
}

Test(access, answers_in_an_exchange_become_reasons)
{
    with_exchange();
    the_answer = AVOCET_CONTINUE;
    cr_assert_eq(step("M", NULL), SESSION_ACCESS_CONTINUE);
    cr_assert_not_null(state);
    cr_assert_eq(step("M", NULL), REASON_NOT_AUTHORIZED); /* next() denies */
    cr_assert_null(state);
    cr_assert_eq(step("other", NULL), REASON_BAD_AUTHENTICATION_METHOD);
    cr_assert_null(state);
    the_answer = AVOCET_DENY;
    cr_assert_eq(step("M", NULL), REASON_NOT_AUTHORIZED);
    the_answer = AVOCET_BUSY;
    cr_assert_eq(step("M", NULL), REASON_SERVER_BUSY);
    cr_assert_null(state);
    buf_close(&reply);
}

Test(access, without_plugins_no_method_is_known)
{
    open_rights();
    cr_assert_eq(step("SCRAM-SHA-256", NULL), REASON_BAD_AUTHENTICATION_METHOD);
}

Test(access, a_late_step_holds_what_it_would_have_returned)
{
    with_exchange();
    the_answer = AVOCET_LATER;
    cr_assert_eq(step("M", "u"), SESSION_ACCESS_LATER);
    cr_assert_not_null(state);
    struct avocet_result r = {.struct_size = sizeof r,
                              .data = {.data = "more", .size = 4},
                              .username = {.data = "u", .size = 1}};
    const struct avocet_host *h = scripted->states[0].host;
    h->answer(h, request, AVOCET_ALLOW, &r);
    const struct exchange_access *x = await_answer();
    cr_assert_eq(x->reason, REASON_SUCCESS);
    cr_assert(bytes_equal_str(buf_bytes(&x->data), "more"));
    cr_assert(bytes_equal_str(buf_bytes(&x->username), "u"));
    cr_assert_eq(scripted->ended, 1);
    /* the name is compared here too */
    state = NULL;
    cr_assert_eq(step("M", "v"), SESSION_ACCESS_LATER);
    h->answer(h, request, AVOCET_ALLOW, &r);
    cr_assert_eq(await_answer()->reason, REASON_NOT_AUTHORIZED);
}

Test(access, an_exchange_that_began_before_a_reload_begins_anew)
{
    with_exchange();
    the_answer = AVOCET_CONTINUE;
    cr_assert_eq(step("M", NULL), SESSION_ACCESS_CONTINUE);
    void *old = state;
    access_unref(rights);
    cr_assert_eq(scripted->ended, 1);
    open_rights();
    cr_assert_eq(step("M", NULL), REASON_SERVER_BUSY);
    cr_assert_null(state);
    const struct session_access t = access_table(rights);
    t.exchange_end(t.ctx, old);
    t.exchange_end(t.ctx, NULL);
    cr_assert_eq(scripted->ended, 1);
    cr_assert_eq(step("M", NULL), SESSION_ACCESS_CONTINUE);
    t.exchange_end(t.ctx, state);
    cr_assert_eq(scripted->ended, 2);
    buf_close(&reply);
}

/* ---- the rest */
static int heard[4];

static void on_event(struct scripted_state *s,
                     const struct avocet_client *client, int event,
                     uint8_t reason)
{
    heard[0] = event;
    heard[1] = reason;
    heard[2] = (int)client->listener;
    heard[3] = client->listener_name.size == strlen("tcp:open");
}

Test(access, events_reach_plugins)
{
    with_script();
    scripted->event = on_event;
    open_rights();
    const struct session_access t = access_table(rights);
    struct session_identity who = identity(1, "u");
    t.event(t.ctx, &who, SESSION_EVENT_DISCONNECTED, 0x8D);
    cr_assert_eq(heard[0], AVOCET_DISCONNECTED);
    cr_assert_eq(heard[1], 0x8D);
    cr_assert_eq(heard[2], 1);
    cr_assert(heard[3]);
    who.listener = 99;
    t.event(t.ctx, &who, SESSION_EVENT_CONNECTED, 0);
    cr_assert_eq(heard[0], AVOCET_DISCONNECTED);
}

Test(access, keys_come_from_the_listeners_realm)
{
    uint8_t key[16];
    with_file("psk-file", "device:0102\n");
    open_rights();
    struct tls_psk psk = access_psk(rights);
    cr_assert_eq(psk.key(psk.ctx, 0, NULL, "device", key, sizeof key), 2);
    cr_assert_eq(psk.key(psk.ctx, 1, "hint", "device", key, sizeof key), 2);
    cr_assert_eq(psk.key(psk.ctx, 2, "hint", "device", key, sizeof key), 0);
    cr_assert_eq(psk.key(psk.ctx, 9, "hint", "device", key, sizeof key), 0);
    cr_assert_eq(psk.key(psk.ctx, 0, "hint", "nobody", key, sizeof key), 0);
    cr_assert_eq(psk.key(psk.ctx, 0, "hint", NULL, key, sizeof key), 0);
}

Test(access, what_plugins_did_is_counted)
{
    struct access_counts before;
    struct access_counts after;
    with_script();
    scripted->authenticate = login;
    open_rights();
    access_counts(rights, &before);
    the_answer = AVOCET_BUSY;
    (void)come(1, "u", "p");
    the_answer = AVOCET_ERROR;
    (void)come(1, "u", "p");
    the_answer = AVOCET_LATER;
    (void)come(1, "u", "p");
    answer(AVOCET_ERROR);
    (void)come(1, "u", "p");
    answer(AVOCET_BUSY);
    access_counts(rights, &after);
    cr_assert_eq(after.questions - before.questions, 4);
    cr_assert_eq(after.late - before.late, 2);
    cr_assert_eq(after.errors - before.errors, 2);
    cr_assert_eq(after.refused_busy - before.refused_busy, 2);
    cr_assert(inbox_wait(inbox, 1000));
}

Test(access, no_plugin_is_asked_where_none_has_to_be)
{
    struct access_counts before;
    struct access_counts after;
    with_file("password-file", "fast:" SHA512 "\n");
    open_rights();
    access_counts(rights, &before);
    (void)may(1, NULL, PUBLISH, "a");
    (void)come(0, NULL, NULL);
    (void)come_proved(0, bytes_str("u"));
    access_counts(rights, &after);
    cr_assert_eq(after.questions, before.questions);
}

/* A listener that is not known could be anybody's: the strictest holds. */
Test(access, what_came_through_an_unknown_listener_needs_all_realms)
{
    add_plugin(1, "acl-file", "file", text_file("topic write a\n"));
    open_rights();
    cr_assert(may_late("tcp:open", "", "b"));
    cr_assert_not(may_late("tcp:other", "", "b"));
    cr_assert_not(may_late("tcp:unknown", "", "b"));
    cr_assert_not(may_late("", "", "b"));
    cr_assert(may_late("tcp:unknown", "", "a"));
}
