/* The expected hashes were computed with Python's hashlib and crypt modules,
 * for the password "wonder" and the salt "abc123". */
#include "plugins/passwd/import.h"

#include <criterion/criterion.h>

#define SHA256_PREFIX                                                          \
    "32193ab762483517f99e89fd4be935ced1fac0fd48036f17ce7253d06feb2cfb"
#define BCRYPT_U_STAR_U                                                        \
    "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"
#define DYNSEC_HASH                                                            \
    "LoQn2+CnnibxYJffVK1X1fL4mGIXH/uR/iNeO4uBOLsmPqPGbXiKuhaue1SmARZmqpjvDGdP" \
    "yNRFQGnNq7jJeQ=="

static struct record parse_and_close(struct buf *text)
{
    struct record r;
    const char *error = record_parse(&r, buf_bytes(text));
    cr_assert_null(error, "%s", error);
    buf_close(text);
    return r;
}

static struct record import(struct record_emqx how, const char *hash)
{
    struct buf text = {0};
    const char *error =
        record_add_emqx(&text, &how, bytes_str(hash), bytes_str("abc123"));
    cr_assert_null(error, "%s: %s", hash, error);
    return parse_and_close(&text);
}

static bool accepts(const struct record *r, struct bytes password)
{
    bool same = false;
    cr_assert_eq(record_verify(r, password, &same), 0);
    return same;
}

Test(import, emqx_users_keep_their_passwords)
{
    static const struct {
        struct record_emqx how;
        const char *hash;
    } cases[] = {
        {{0}, SHA256_PREFIX},
        {{"md5", "suffix", NULL, 0}, "82C739B10A1B7B202DFB3B77A35E248C"},
        {{"sha", "suffix", NULL, 0},
         "3937782c4896cd279c16a89800d35221fcb01f3a"},
        {{"SHA512", "suffix", NULL, 0},
         "02193d9db84624dc4b8825a68ba0e03d67390aa58612fac5038f36ad924f0b9f"
         "3b74f282e692760ed521006ba2bad1902d672a4f58f259c7b011f4de12662003"},
        {{"sha256", "disable", NULL, 0},
         "36296059cca8b7c7c7a52ff12abe53eb374d509d480f69bb673ac2566ea0b53f"},
        {{"pbkdf2", NULL, "sha256", 4096},
         "31d7f6251ee75561b98fc625548556c66052da92"},
        {{"pbkdf2", "disable", "ripemd160", 2},
         "aa8f8aed95dc2e7797665390fc5623a7e0704f42"},
        {{"plain", "prefix", NULL, 0}, "abc123wonder"},
        {{"plain", "suffix", NULL, 0}, "wonderabc123"},
        {{"plain", "disable", NULL, 0}, "wonder"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct record r = import(cases[i].how, cases[i].hash);
        cr_expect(accepts(&r, bytes_str("wonder")), "%s", cases[i].hash);
        cr_expect_not(accepts(&r, bytes_str("Wonder")), "%s", cases[i].hash);
        cr_expect_not(accepts(&r, bytes_str("")), "%s", cases[i].hash);
    }
}

Test(import, bcrypt_is_recognized_and_verified_off_the_event_loop)
{
    struct record r = import((struct record_emqx){0}, BCRYPT_U_STAR_U);
    cr_assert(record_is_slow(&r));
    cr_assert(accepts(&r, bytes_str("U*U")));
    cr_assert_not(accepts(&r, bytes_str("U*V")));
    cr_assert_not(accepts(&r, bytes_of("U*U\0x", 5)));
    cr_assert_not(accepts(&r, bytes_of(NULL, 0)));
}

Test(import, bcrypt_uses_the_first_72_bytes)
{
    char password[1000];
    memset(password, 'x', sizeof password);
    struct record r =
        import((struct record_emqx){.algorithm = "bcrypt"},
               "$2b$04$abcdefghijklmnopqrstuubzadhGtS2zEF.gu0yd0opP6cVzb.e0i");
    cr_assert_not(accepts(&r, bytes_of(password, 71)));
    cr_assert(accepts(&r, bytes_of(password, 72)));
    cr_assert(accepts(&r, bytes_of(password, sizeof password)));
}

Test(import, dynamic_security_clients_keep_their_passwords)
{
    struct buf text = {0};
    const struct bytes hash = bytes_str(DYNSEC_HASH);
    const struct bytes salt = bytes_str("MTIzNDU2Nzg5MDEy");
    cr_assert_not_null(record_add_dynsec(&text, hash, salt, 0));
    cr_assert_not_null(record_add_dynsec(&text, hash, bytes_str("a$b"), 101));
    cr_assert_not_null(record_add_dynsec(&text, salt, salt, 101));
    cr_assert_null(record_add_dynsec(&text, hash, salt, 101));
    struct record r = parse_and_close(&text);
    cr_assert(accepts(&r, bytes_str("wonder")));
}

Test(import, errors_name_the_cause)
{
    static const struct {
        struct record_emqx how;
        const char *hash, *error;
    } cases[] = {
        {{"sha3", NULL, NULL, 0}, SHA256_PREFIX, "hash algorithm must be"},
        {{NULL, "front", NULL, 0}, SHA256_PREFIX, "salt position must be"},
        {{"sha512", NULL, NULL, 0}, SHA256_PREFIX, "wrong length"},
        {{0}, "wonder", "hexadecimal"},
        {{0}, "", "hexadecimal"},
        {{"pbkdf2", NULL, "md4", 1}, SHA256_PREFIX, "requires mac_fun"},
        {{"pbkdf2", NULL, NULL, 1}, SHA256_PREFIX, "requires mac_fun"},
        {{"pbkdf2", NULL, "sha", 0}, SHA256_PREFIX, "requires iterations"},
        {{"bcrypt", NULL, NULL, 0}, SHA256_PREFIX, "not a bcrypt hash"},
        {{0},
         "$2a$31$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
         "cost of 4 to 16"},
        {{"plain", NULL, NULL, 0}, "wonderabc123", "salt position"},
        {{"plain", NULL, NULL, 0}, "abc123", "password is empty"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf text = {0};
        const char *error =
            record_add_emqx(&text, &cases[i].how, bytes_str(cases[i].hash),
                            bytes_str("abc123"));
        cr_expect(error != NULL && strstr(error, cases[i].error) != NULL,
                  "case %zu: %s", i, error);
        cr_expect_eq(text.len, 0);
    }
}

Test(import, malformed_records_are_rejected)
{
    static const char *const records[] = {
        "$salted$",
        "$salted$md4$prefix$$AAAAAAAAAAAAAAAAAAAAAA==",
        "$salted$md5$front$$AAAAAAAAAAAAAAAAAAAAAA==",
        "$salted$md5$prefix$*$AAAAAAAAAAAAAAAAAAAAAA==",
        "$salted$sha256$prefix$$AAAAAAAAAAAAAAAAAAAAAA==",
        "$pbkdf2$sha256$0$AAAA$AAAAAAAAAAAAAAAAAAAAAA==",
        "$pbkdf2$sha256$1$AAAA$AAAA",
    };
    struct record r;
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        cr_expect_not_null(record_parse(&r, bytes_str(records[i])), "%s",
                           records[i]);
    }
}
