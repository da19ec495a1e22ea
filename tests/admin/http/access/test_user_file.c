#include "admin/http/access/user_file.h"

#include "admin/http/access/csv.h"
#include "admin/http/core/multipart.h"
#include "base/hash.h"

#include <criterion/criterion.h>

static const char *list_user(void *out, const struct user_row *row)
{
    const struct bytes fields[] = {row->user_id, row->password,
                                   row->password_hash, row->salt};
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) {
        buf_add(out, fields[i].p, fields[i].len);
        buf_add_u8(out, '|');
    }
    buf_add_str(out, row->superuser ? "super\n" : "\n");
    return NULL;
}

/* `expected` is the users as list_user() writes them, or the error. */
static void expect_users(const char *content, const char *expected)
{
    struct validation result = {0};
    struct buf users = {0};
    bool valid = user_file_read(bytes_str(content), list_user, &users, &result);
    buf_add_u8(&users, 0);
    cr_expect_str_eq(valid ? (const char *)users.data : result.error, expected);
    buf_close(&users);
}

Test(user_file, columns_may_come_in_any_order_and_case)
{
    expect_users("sep=;\r\nSalt; Note ;USER_ID;password_hash;is_superuser\r\n"
                 "\r\ns;a,b;ann;00;TRUE\r\n;;;;\r\n;;bob;11",
                 "ann||00|s|super\nbob||11||\n");
    expect_users("user_id,password\rann,\" a,\"\"b\"\" \"\r",
                 "ann| a,\"b\" |||\n");
    expect_users(" [{\"user_id\":\"ann\",\"password\":\"x\",\"salt\":null}]",
                 "ann|x|||\n");
}

Test(user_file, a_title_above_the_header_row_is_skipped)
{
    expect_users("Users, March\n\nuser_id;password\nann;a,b\n", "ann|a,b|||\n");
    expect_users("[Export] \"Plant 2\nusername\nuser_id,password\nann,x\n",
                 "ann|x|||\n");
    expect_users("sep=;\nUsers\nnote,1;user_id;password\n;ann;x\n",
                 "ann|x|||\n");
    expect_users("Users,\nuser_id,password\nann,\n",
                 "line 3, user \"ann\": exactly one of password, password_hash "
                 "and password_record is required");
    /* A user's name does not make its row the header. */
    expect_users("ann,x\nusername,y\n",
                 "line 1: expected a header row such as "
                 "user_id,password_hash,salt,is_superuser");
}

Test(user_file, errors_name_the_place_but_not_the_password)
{
    expect_users("user_id,password\n\"a\nb\",x\nann,se,cret\n",
                 "line 4: more cells than the header has columns; quote values "
                 "that contain the separator");
    expect_users("user_id,password,is_superuser\nann,x,maybe\n",
                 "line 2, user \"ann\": is_superuser must be true or false");
    expect_users("[{\"user_id\":\"ann\",\"password\":secret}]",
                 "line 1: invalid JSON: invalid token");
    expect_users("[{\"user_id\":\"ann\",\"password\":123}]",
                 "entry 1: password must be a string");
    expect_users("\xEF\xBB\xBF\r\n", "the file is empty");
}

Test(user_file, another_encoding_is_refused_unless_its_column_is_ignored)
{
    expect_users("user_id;password\r\nann;x\r\nbob;Stra\337e\24712\r\n",
                 "line 3: the text is not UTF-8, but another encoding such as "
                 "Windows-1252; save the file as \"CSV UTF-8\"");
    expect_users("user_id;password;note\r\nbob;Straße§12;K\366ln\r\n",
                 "bob|Straße§12|||\n");
}

Test(csv, quoted_cells_round_trip)
{
    static const char alphabet[] = "a,;\t\"\n ";
    for (uint64_t seed = 1; seed <= 500; seed++) {
        struct buf cell = {0};
        struct buf text = {0};
        struct csv csv;
        buf_add_str(&text, "x,\"");
        for (uint64_t i = 0; i < seed % 12; i++) {
            char c = alphabet[hash_u64(seed * 16 + i) % (sizeof alphabet - 1)];
            buf_add_u8(&cell, (uint8_t)c);
            buf_add(&text, c == '"' ? "\"\"" : &c, c == '"' ? 2 : 1);
        }
        buf_add_str(&text, "\",y\n");
        csv_init(&csv, buf_bytes(&text));
        cr_assert(csv_next(&csv) && csv.count == 3);
        cr_assert(bytes_equal(csv.cells[1], buf_bytes(&cell)));
        cr_assert(!csv_next(&csv) && csv.error == NULL);
        csv_close(&csv);
        buf_close(&cell);
        buf_close(&text);
    }
}

Test(multipart, only_a_complete_form_with_one_part_is_accepted)
{
    static const char type[] = "Multipart/Form-Data; boundary=\"b 1\"";
    struct bytes one = bytes_str("--b 1\r\nA: b\r\n\r\nx\r\n\r\ny\r\n--b 1--");
    struct bytes cut = bytes_str("--b 1\r\nA: b\r\n\r\nx");
    struct bytes two =
        bytes_str("--b 1\r\nA: b\r\n\r\nx\r\n--b 1\r\nA: c\r\n\r\n"
                  "y\r\n--b 1--");
    cr_expect_null(multipart_unwrap(type, &one));
    cr_expect(bytes_equal_str(one, "x\r\n\r\ny"));
    cr_expect_not_null(multipart_unwrap(type, &cut));
    cr_expect_not_null(multipart_unwrap(type, &two));
}
