/* The plugins that ship, through the host. */
#include "tests/plugins/host/host_fixture.h"

#include "base/base64.h"
#include "base/error.h"
#include "plugins/passwd/record.h"

#include <openssl/evp.h>

static void teardown(void)
{
    host_end();
    bufs_close();
}

TestSuite(shipped, .fini = teardown, .timeout = 120);

#define SHA512                                                                 \
    "$6$AQIDBAUGBwgJCgsM$VAE4iiG4X8R0u8r7L6jZAUj8HcNCmOJkImcb96pY+1NnTcLQa"    \
    "lDWS+60RpHU0swm8QXqKGBl65uEAilSL4tDvQ=="
#define SECRET                                                                 \
    "$7$101$1MPlZcAQK4I2sHl7$fbB0bllX6hdhAJ6u8f/D6Qsn3e4SP8MgCpu3YFxdVz/ww"    \
    "kj2KQ0eaxk7wTUFgLzyUIEp2garaDetOG3nh3aaTA=="
#define ARGON2                                                                 \
    "$argon2id$v=19$m=256,t=2,p=2$c29tZXNhbHQ$bQk8UB/VmZZF4Oo79iDXuL5/0ttZw"   \
    "g2f/5U52iv1cDc"
#define SCRAM                                                                  \
    "$scram-sha-256$4096$W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7Bke"    \
    "ZkBFzpcXkuLmtbsT4qY=$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

static void with_file(const char *plugin, const char *text)
{
    const struct plugin_line line = {plugin, "file", text_file(text)};
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
}

/* The answer, awaited if need be. */
static int login_waits(const char *username, const char *password)
{
    unsigned before = atomic_load(&late.count);
    int answer = login(username, password, 1);
    if (answer != AVOCET_LATER) {
        return answer;
    }
    await_late(before + 1);
    return late.v[before].answer;
}

Test(shipped, users_come_in_with_their_password_only)
{
    with_file("password-file", "fast:" SHA512 "\nmosquitto:" SECRET
                               "\nargon:" ARGON2 "\nscram:" SCRAM "\n");
    cr_assert_eq(login("fast", "password", 1), AVOCET_ALLOW); /* at once */
    cr_assert_eq(login("fast", "wrong", 1), AVOCET_DENY);
    cr_assert_eq(login_waits("mosquitto", "secret"), AVOCET_ALLOW);
    cr_assert_eq(login_waits("mosquitto", "password"), AVOCET_DENY);
    cr_assert_eq(login_waits("argon", "password"), AVOCET_ALLOW);
    cr_assert_eq(login_waits("argon", "secret"), AVOCET_DENY);
    cr_assert_eq(login_waits("scram", "pencil"), AVOCET_ALLOW);
    cr_assert_eq(login_waits("scram", "pencils"), AVOCET_DENY);
}

Test(shipped, who_is_not_in_the_file_does_not_come_in)
{
    with_file("password-file", "fast:" SHA512 "\nslow:" SECRET "\n");
    static const char *const names[] = {
        "x", "fas", "fastt", "FAST", "", " fast", "+", "#", "fast:" SHA512};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        cr_expect_eq(login_waits(names[i], "password"), AVOCET_DENY, "%s",
                     names[i]);
        cr_expect_eq(login_waits(names[i], "secret"), AVOCET_DENY, "%s",
                     names[i]);
    }
}

Test(shipped, credentials_that_are_not_complete_open_no_door)
{
    with_file("password-file", "fast:" SHA512 "\n");
    cr_assert_eq(login(NULL, NULL, 1), AVOCET_IGNORE); /* the listener's rule */
    cr_assert_eq(login(NULL, "password", 1), AVOCET_IGNORE);
    cr_assert_eq(login("fast", NULL, 1), AVOCET_DENY);
    cr_assert_eq(login("nobody", NULL, 1), AVOCET_DENY);
    cr_assert_eq(login("fast", "", 1), AVOCET_DENY);
}

Test(shipped, an_empty_password_file_lets_nobody_in)
{
    with_file("password-file", "# nobody yet\n");
    cr_assert_eq(login("", "", 1), AVOCET_DENY);
    cr_assert_eq(login("u", "p", 1), AVOCET_DENY);
}

Test(shipped, a_slow_check_that_cannot_wait_is_denied)
{
    with_file("password-file", "slow:" SECRET "\n");
    cr_assert_eq(login("slow", "secret", 0), AVOCET_DENY);
}

Test(shipped, a_flood_of_logins_is_refused_as_busy)
{
    unsigned busy = 0;
    unsigned waiting = 0;
    with_file("password-file",
              "slow:$7$20000$1MPlZcAQK4I2sHl7$fbB0bllX6hdhAJ6u8f/D6Qsn3e4SP8MgC"
              "pu3YFxdVz/wwkj2KQ0eaxk7wTUFgLzyUIEp2garaDetOG3nh3aaTA==\n");
    for (unsigned i = 0; i < 3000; i++) {
        int answer = login("slow", "guess", 1);
        busy += answer == AVOCET_BUSY ? 1 : 0;
        waiting += answer == AVOCET_LATER ? 1 : 0;
    }
    cr_assert_gt(busy, 0);
    cr_assert_gt(waiting, 0);
    host_stop(host); /* does not work off what waits */
    cr_assert_eq(late.count, waiting);
}

Test(shipped, files_that_cannot_be_taken_say_why)
{
    static const struct {
        const char *plugin, *text, *error;
    } wrong[] = {
        {"password-file", "a:b", ":1: user \"a\" has a plain-text password"},
        {"acl-file", "topic read a\ntopic x y",
         ":2: unknown access type \"x\""},
        {"psk-file", "a", ":1: expected IDENTITY:HEXKEY"},
        {"psk-file", ":00", ":1: expected IDENTITY:HEXKEY"},
        {"psk-file", "a:", ":1: identity \"a\" has a key that is not 1 to 256"},
        {"psk-file", "a:0g", "has a key that is not hexadecimal"},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        const struct plugin_line line = {wrong[i].plugin, "file",
                                         text_file(wrong[i].text)};
        cr_expect_eq(host_with(&line, 1), ERR_INVALID);
        cr_expect_not_null(strstr(error, wrong[i].error), "%s", error);
    }
    const struct plugin_line missing = {"acl-file", "file", "/nowhere/acl"};
    cr_assert_eq(host_with(&missing, 1), ERR_INVALID);
    cr_assert_not_null(strstr(error, "/nowhere/acl cannot be opened"));
    const struct plugin_line none = {"acl-file", NULL, NULL};
    cr_assert_eq(host_with(&none, 1), ERR_INVALID);
    cr_assert_str_eq(error, "plugin acl-file requires the option \"file\"");
}

/* ---- SCRAM */
static void client_final(struct buf *out, const char *password,
                         const char *first_bare)
{
    struct bytes challenge = buf_bytes(&said);
    const char *salt_at = strstr((const char *)challenge.p, ",s=");
    uint8_t salt[64];
    uint8_t salted[32];
    uint8_t key[32];
    uint8_t stored[32];
    uint8_t signature[32];
    struct buf auth = {0};
    const char *end = strstr(salt_at + 3, ",i=");
    size_t nonce = (size_t)(salt_at - (const char *)challenge.p);
    ssize_t n = base64_decode_exact(
        salt, sizeof salt, bytes_of(salt_at + 3, (size_t)(end - salt_at) - 3),
        true);
    cr_assert_gt(n, 0);
    buf_clear(out);
    buf_printf(out, "c=biws,%.*s", (int)nonce, (const char *)challenge.p);
    buf_printf(&auth, "%s,%.*s,%.*s", first_bare, (int)challenge.len,
               (const char *)challenge.p, (int)out->len,
               (const char *)out->data);
    cr_assert_eq(scram_salt_password(salted, bytes_str(password),
                                     bytes_of(salt, (size_t)n),
                                     (uint32_t)strtoul(end + 3, NULL, 10)),
                 0);
    (void)scram_hmac(key, bytes_of(salted, 32), bytes_str("Client Key"));
    (void)EVP_Digest(key, 32, stored, NULL, EVP_sha256(), NULL);
    (void)scram_hmac(signature, bytes_of(stored, 32), buf_bytes(&auth));
    for (size_t i = 0; i < 32; i++) {
        key[i] ^= signature[i];
    }
    buf_add_str(out, ",p=");
    base64_encode(out, bytes_of(key, 32), true);
    buf_close(&auth);
}

static int scram_login(const char *user, const char *password)
{
    uint64_t x = 0;
    struct buf bare = {0};
    struct buf first = {0};
    struct buf final = {0};
    buf_printf(&bare, "n=%s,r=fyko+d2lbbFgONRv9qkxdawL", user);
    buf_printf(&first, "n,,%.*s", (int)bare.len, (const char *)bare.data);
    buf_add_u8(&bare, 0);
    int answer = step("SCRAM-SHA-256", buf_bytes(&first), &x, 1);
    if (answer == AVOCET_CONTINUE) {
        buf_add_u8(&said, 0);
        said.len--;
        client_final(&final, password, (const char *)bare.data);
        answer = step("SCRAM-SHA-256", buf_bytes(&final), &x, 1);
    }
    buf_close(&bare);
    buf_close(&first);
    buf_close(&final);
    return answer;
}

Test(shipped, scram_proves_who_the_client_is)
{
    with_file("password-file", "user:" SCRAM "\nfast:" SHA512 "\n");
    cr_assert_eq(scram_login("user", "pencil"), AVOCET_ALLOW);
    cr_assert(bytes_equal_str(buf_bytes(&proved), "user"));
    cr_assert_eq(said.data[0], 'v');
    cr_assert_eq(scram_login("user", "pencils"), AVOCET_DENY);
    cr_assert_eq(proved.len, 0);
    cr_assert_eq(said.len, 0);
    /* who is not there, or has no SCRAM keys, learns it no sooner */
    cr_assert_eq(scram_login("nobody", "pencil"), AVOCET_DENY);
    cr_assert_eq(scram_login("fast", "password"), AVOCET_DENY);
}

Test(shipped, who_does_not_exist_is_challenged_like_others)
{
    uint64_t x = 0;
    char first[256];
    with_file("password-file", "user:" SCRAM "\n");
    cr_assert_eq(step("SCRAM-SHA-256", bytes_str("n,,n=who,r=abc"), &x, 1),
                 AVOCET_CONTINUE);
    const char *salt = memmem(said.data, said.len, ",s=", 3);
    cr_assert_not_null(salt);
    size_t n = said.len - (size_t)(salt - (const char *)said.data);
    memcpy(first, salt, n);
    cr_assert_eq(n, strlen(",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"));
    host_exchange_end(host, x);
    x = 0;
    cr_assert_eq(step("SCRAM-SHA-256", bytes_str("n,,n=who,r=xyz"), &x, 1),
                 AVOCET_CONTINUE);
    salt = memmem(said.data, said.len, ",s=", 3);
    cr_assert_eq(memcmp(first, salt, n), 0);
}

Test(shipped, methods_that_are_not_there_are_passed_on)
{
    uint64_t x = 0;
    with_file("password-file", "fast:" SHA512 "\n");
    cr_assert_eq(step("SCRAM-SHA-256", bytes_str("n,,n=fast,r=abc"), &x, 1),
                 AVOCET_IGNORE); /* nobody has keys */
    x = 0;
    cr_assert_eq(step("SCRAM-SHA-1", bytes_str("n,,n=fast,r=abc"), &x, 1),
                 AVOCET_IGNORE);
    host_end();
    with_file("password-file", "user:" SCRAM "\n");
    x = 0;
    cr_assert_eq(step("SCRAM-SHA-256-PLUS", bytes_str("n,,n=u,r=a"), &x, 1),
                 AVOCET_IGNORE);
    x = 0;
    cr_assert_eq(step("SCRAM-SHA-256", bytes_str(""), &x, 1), AVOCET_DENY);
}

/* ---- ACL and PSK */
Test(shipped, the_acl_judges_reading_and_writing_and_lets_subscribe)
{
    with_file("acl-file", "user u\ntopic read r/#\ntopic write w/#\n");
    cr_assert_eq(right("u", AVOCET_PUBLISH, "w/x", 1), AVOCET_ALLOW);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "r/x", 1), AVOCET_DENY);
    cr_assert_eq(right("u", AVOCET_DELIVER, "r/x", 0), AVOCET_ALLOW);
    cr_assert_eq(right("u", AVOCET_DELIVER, "w/x", 0), AVOCET_DENY);
    cr_assert_eq(right("u", AVOCET_SUBSCRIBE, "#", 1), AVOCET_ALLOW);
    cr_assert_eq(right("v", AVOCET_DELIVER, "r/x", 0), AVOCET_DENY);
    cr_assert_eq(login("u", "p", 1), AVOCET_IGNORE); /* not its business */
}

Test(shipped, the_psk_file_accepts_other_spellings_and_skips_invalid_lines)
{
    uint8_t key[300];
    with_file(
        "psk-file",
        "\xEF\xBB\xBFx : 0xA0b1 # gate\r\ny:123\r\nz:zz\r\nw:01\r\nw:0203\r\n");
    cr_assert_eq(key_of(0, "hint", "x", key, 300), 2);
    cr_assert_eq(memcmp(key, "\xa0\xb1", 2), 0);
    cr_assert_eq(key_of(0, "hint", "y", key, 300), 2);
    cr_assert_eq(memcmp(key, "\x01\x23", 2), 0);
    cr_assert_eq(key_of(0, "hint", "z", key, 300), 0);
    cr_assert_eq(key_of(0, "hint", "w", key, 300), 2);
    cr_assert_eq(memcmp(key, "\x02\x03", 2), 0);
}

Test(shipped, the_psk_file_has_keys)
{
    uint8_t key[300];
    with_file("psk-file", "# keys\nclient one:00fFa5\nb:01\n");
    cr_assert_eq(key_of(0, "hint", "client one", key, 300), 3);
    cr_assert_eq(memcmp(key, "\x00\xff\xa5", 3), 0);
    cr_assert_eq(key_of(0, "hint", "client one", key, 2), 0);
    cr_assert_eq(key_of(0, "hint", "client", key, 300), 0);
    cr_assert_eq(key_of(0, "hint", "", key, 300), 0);
}
