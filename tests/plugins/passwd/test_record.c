#include "plugins/passwd/record.h"

#include <criterion/criterion.h>

TestSuite(record, .timeout = 60);

static bool is_password(const char *text, const char *password)
{
    struct record r;
    bool same = false;
    const char *wrong = record_parse(&r, bytes_str(text));
    cr_assert_null(wrong, "%s: %s", text, wrong);
    cr_assert_eq(record_verify(&r, bytes_str(password), &same), 0);
    return same;
}

/* From Python's hashlib: SHA-512 of "password" and the bytes 1 to 12. */
#define SHA512                                                                 \
    "$6$AQIDBAUGBwgJCgsM$VAE4iiG4X8R0u8r7L6jZAUj8HcNCmOJkImcb96pY+1NnTcLQa"    \
    "lDWS+60RpHU0swm8QXqKGBl65uEAilSL4tDvQ=="
/* From mosquitto_passwd 2.0.11. */
#define SECRET                                                                 \
    "$7$101$1MPlZcAQK4I2sHl7$fbB0bllX6hdhAJ6u8f/D6Qsn3e4SP8MgCpu3YFxdVz/ww"    \
    "kj2KQ0eaxk7wTUFgLzyUIEp2garaDetOG3nh3aaTA=="
#define BLANKS                                                                 \
    "$7$101$cDjJrWJnIIMEVCVT$Gtr76qfXkvpFz5zEzo7uzNI2pQg0BZ9pus6zj+eBp7wWm"    \
    "8EqYY2NXNh8Nwc3q3AABaKX1R0vrL96E/d4Fb6DzA=="
#define EMPTY                                                                  \
    "$7$101$k0kyxeYpWj5Iaeyj$xiUy/P361goUbWfF6NabJ2v4bgSfiMVE7nUFPdxIsxBZf"    \
    "tRzZ0y25uUbrkjb98pHdKZT5W3am0JDE9Li4Kv0PA=="
/* Test vectors of Argon2's reference implementation. */
#define ARGON2_LANES                                                           \
    "$argon2id$v=19$m=256,t=2,p=2$c29tZXNhbHQ$bQk8UB/VmZZF4Oo79iDXuL5/0ttZw"   \
    "g2f/5U52iv1cDc"
#define ARGON2_64M                                                             \
    "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJ"   \
    "HAph8ArZWb2GRPPc"
/* RFC 7677's user, by an independent implementation. */
#define SCRAM                                                                  \
    "$scram-sha-256$4096$W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7Bke"    \
    "ZkBFzpcXkuLmtbsT4qY=$wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU="

Test(record, hashes_of_other_programs_are_recognised)
{
    cr_assert(is_password(SHA512, "password"));
    cr_assert(is_password(SECRET, "secret"));
    cr_assert(is_password(BLANKS, "p w:#$"));
    cr_assert(is_password(EMPTY, ""));
    cr_assert(is_password(ARGON2_LANES, "password"));
    cr_assert(is_password(ARGON2_64M, "password"));
    cr_assert(is_password(SCRAM, "pencil"));
}

Test(record, another_password_is_not_the_password)
{
    static const char *const records[] = {SHA512, SECRET, ARGON2_LANES, SCRAM};
    static const char *const wrong[] = {"", "Password", "passwor", "passwordd",
                                        "Secret"};
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        for (size_t j = 0; j < sizeof wrong / sizeof wrong[0]; j++) {
            cr_expect_not(is_password(records[i], wrong[j]), "%s %s",
                          records[i], wrong[j]);
        }
    }
    cr_assert_not(is_password(EMPTY, "x"));
}

Test(record, a_password_may_hold_any_bytes)
{
    struct record r;
    bool same = true;
    cr_assert_null(record_parse(&r, bytes_str(SHA512)));
    cr_assert_eq(record_verify(&r, bytes_of("password\0", 9), &same), 0);
    cr_assert_not(same);
    cr_assert_eq(record_verify(&r, bytes_of(NULL, 0), &same), 0);
    cr_assert_not(same);
}

Test(record, what_is_made_is_recognised_and_salted)
{
    struct buf a = {0};
    struct buf b = {0};
    struct buf c = {0};
    cr_assert_eq(record_add_argon2id(&a, bytes_str("geheim")), 0);
    cr_assert_eq(record_add_argon2id(&b, bytes_str("geheim")), 0);
    cr_assert_eq(record_add_scram(&c, bytes_str("geheim")), 0);
    cr_assert_not(bytes_equal(buf_bytes(&a), buf_bytes(&b)));
    buf_add_u8(&a, 0);
    buf_add_u8(&c, 0);
    cr_assert_eq(strncmp((char *)a.data, "$argon2id$v=19$m=19456,t=2,p=1$", 31),
                 0);
    cr_assert(is_password((const char *)a.data, "geheim"));
    cr_assert_not(is_password((const char *)a.data, "geheim "));
    cr_assert(is_password((const char *)c.data, "geheim"));
    cr_assert_not(is_password((const char *)c.data, "Geheim"));
    buf_close(&a);
    buf_close(&b);
    buf_close(&c);
}

#define SALT "AQIDBAUGBwgJCgsM"
#define HASH64                                                                 \
    "VAE4iiG4X8R0u8r7L6jZAUj8HcNCmOJkImcb96pY+1NnTcLQalDWS+60RpHU0swm8QXqK"    \
    "GBl65uEAilSL4tDvQ=="
#define KEY "WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY="

Test(record, what_is_wrong_with_a_record_is_said)
{
    static const struct {
        const char *text, *wrong;
    } cases[] = {
        {"", "has no password hash"},
        {"secret", "has a plain-text password"},
        {"6$" SALT "$" HASH64, "has a plain-text password"},
        {"$", "unsupported hash type"},
        {"$1$abc$def", "unsupported hash type"},
        {"$2b$12$abcdefghijklmnopqrstuv", "malformed bcrypt hash"},
        {"$argon2i$v=19$m=16,t=2,p=1$AAAA$BBBB", "unsupported hash type"},
        {"$6$", "$6$ hash without a Base64 salt"},
        {"$6$$" HASH64, "$6$ hash without a Base64 salt"},
        {"$6$" SALT, "$6$ hash without a Base64 salt"},
        {"$6$" SALT "$", "$6$ hash that is not 64 bytes"},
        {"$6$" SALT "$AAAA", "$6$ hash that is not 64 bytes"},
        {"$6$" SALT "$" HASH64 "$", "$6$ hash that is not 64 bytes"},
        {"$6$" SALT "$" HASH64 "A", "$6$ hash that is not 64 bytes"},
        {"$7$0$" SALT "$" HASH64, "$7$ hash whose iterations"},
        {"$7$-1$" SALT "$" HASH64, "$7$ hash whose iterations"},
        {"$7$10000001$" SALT "$" HASH64, "$7$ hash whose iterations"},
        {"$7$99999999999$" SALT "$" HASH64, "$7$ hash whose iterations"},
        {"$7$101$" HASH64, "$7$ hash without a Base64 salt"},
        {"$7$101$" SALT "$" SALT, "$7$ hash that is not 64 bytes"},
        {"$argon2id$v=16$m=64,t=2,p=1$" SALT "$" SALT, "than v=19"},
        {"$argon2id$m=64,t=2,p=1$" SALT "$" SALT, "than v=19"},
        {"$argon2id$v=19$m=64,t=2$" SALT "$" SALT, "without m=, t= and p="},
        {"$argon2id$v=19$t=2,m=64,p=1$" SALT "$" SALT, "without m=, t= and p="},
        {"$argon2id$v=19$m=64,t=2,p=1", "without m=, t= and p="},
        {"$argon2id$v=19$m=262145,t=2,p=1$" SALT "$" SALT, "whose m is not"},
        {"$argon2id$v=19$m=4294967296,t=2,p=1$" SALT "$" SALT,
         "whose m is not"},
        {"$argon2id$v=19$m=15,t=2,p=2$" SALT "$" SALT, "whose m is not"},
        {"$argon2id$v=19$m=64,t=17,p=1$" SALT "$" SALT, "whose t is not"},
        {"$argon2id$v=19$m=64,t=0,p=1$" SALT "$" SALT, "whose t is not"},
        {"$argon2id$v=19$m=256,t=1,p=17$" SALT "$" SALT, "whose p is not"},
        {"$argon2id$v=19$m=64,t=2,p=1$AAAA$" SALT,
         "hash without a Base64 salt"},
        {"$argon2id$v=19$m=64,t=2,p=1$" SALT "$AAAA", "not 16 to 64 bytes"},
        {"$argon2id$v=19$m=64,t=2,p=1$" SALT "$" HASH64, "not 16 to 64 bytes"},
        {"$scram-sha-256$4095$" SALT "$" KEY "$" KEY,
         "record whose iterations"},
        {"$scram-sha-256$4096$$" KEY "$" KEY, "record without a Base64 salt"},
        {"$scram-sha-256$4096$" SALT "$" SALT "$" KEY, "whose StoredKey"},
        {"$scram-sha-256$4096$" SALT "$" KEY, "whose StoredKey"},
        {"$scram-sha-256$4096$" SALT "$" KEY "$", "whose ServerKey"},
        {"$scram-sha-256$4096$" SALT "$" KEY "$" KEY "$", "whose ServerKey"},
    };
    struct record r;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *wrong = record_parse(&r, bytes_str(cases[i].text));
        cr_expect_not_null(wrong, "%s", cases[i].text);
        cr_expect(wrong != NULL && strstr(wrong, cases[i].wrong) != NULL,
                  "%s: %s", cases[i].text, wrong);
    }
}

Test(record, only_one_round_is_quick)
{
    struct record r;
    cr_assert_null(record_parse(&r, bytes_str(SHA512)));
    cr_assert_not(record_is_slow(&r));
    cr_assert_null(record_parse(&r, bytes_str(SECRET)));
    cr_assert(record_is_slow(&r));
    cr_assert_null(record_parse(&r, bytes_str(ARGON2_LANES)));
    cr_assert(record_is_slow(&r));
    cr_assert_null(record_parse(&r, bytes_str(SCRAM)));
    cr_assert(record_is_slow(&r));
}

/* From Python's hashlib, with the salt "abc123". */
#define GO_AUTH                                                                \
    "PBKDF2$sha512$3$YWJjMTIz$nRftY9kBUcRqmJtEL0pyPm3AUPgNYoOAUcHUTVwfnn4="

Test(record, hashes_of_mosquitto_go_auth)
{
    struct record r;
    cr_assert(is_password(GO_AUTH, "wonder"));
    cr_assert_not(is_password(GO_AUTH, "wonders"));
    cr_assert_null(record_parse(&r, bytes_str(GO_AUTH)));
    cr_assert(record_is_slow(&r));
    const char *error = record_parse(&r, bytes_str("PBKDF2$sha512$3$YWJjMTIz$"));
    cr_assert_not_null(strstr(error, "malformed PBKDF2$ hash"));
}
