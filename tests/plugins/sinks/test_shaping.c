/* Numbers, payload fields, conditions and bodies. */
#include "base/mem.h"
#include "plugins/sinks/common/body.h"
#include "plugins/sinks/common/number.h"
#include "plugins/sinks/common/where.h"

#include <criterion/criterion.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

static struct sink_message message;
static struct sink_values values;
static char error[SINK_ERROR_SIZE];

/* Texts in this file have ' for ". The caller frees the result. */
static char *with_quotes(const char *text)
{
    char *copy = mem_strdup(text);
    for (char *p = copy; (p = strchr(p, '\'')) != NULL;) {
        *p = '"';
    }
    return copy;
}

static void receive(const char *payload)
{
    static char *text;
    sink_values_close(&values);
    mem_free(text);
    text = with_quotes(payload);
    message = (struct sink_message){.id = "7",
                                    .topic = bytes_str("a/12/x y"),
                                    .payload = bytes_str(text),
                                    .qos = 1,
                                    .published_ms = 1500};
    values = (struct sink_values){.message = &message,
                                  .publisher.client_id = bytes_str("c,1")};
}

/* `expected` is the output, or '!' and a part of the error. */
static void expect_result(const char *input, bool failed, struct buf *out,
                          const char *expected)
{
    char *text = with_quotes(expected);
    buf_add_u8(out, 0);
    const char *found = failed ? error : (const char *)out->data;
    cr_expect(text[0] == '!' ? failed && strstr(found, text + 1) != NULL
                             : !failed && strcmp(found, text) == 0,
              "%s gives %s, not %s", input, found, text);
    mem_free(text);
    buf_close(out);
}

Test(number, compares_exactly)
{
    /* Rows rise, and the numbers of one row are equal. */
    static const char *const rows[][3] = {
        {"-1e400", "-10E+399", "-0.1e401"},
        {"-9007199254740993", "-9007199254740993.0", "-9.007199254740993e15"},
        {"-9007199254740992", "-9007199254740992e0", "-90071992547409920e-1"},
        {"0", "-0.00", "0e99"},
        {"0.001", "1e-3", "0.0100e-1"},
        {"0.1", "0.10", "1E-01"},
        {"0.100000000000000000001", "1.00000000000000000001e-1",
         "100000000000000000001e-21"},
        {"100", "1e2", "100.000"},
        {"100.01", "10001e-2", "1.0001e2"},
        {"18446744073709551616", "18446744073709551616.0",
         "1.8446744073709551616e19"}};
    for (size_t a = 0; a < 3 * COUNT(rows); a++) {
        for (size_t b = 0; b < 3 * COUNT(rows); b++) {
            const char *left = rows[a / 3][a % 3];
            const char *right = rows[b / 3][b % 3];
            cr_expect_eq(sink_number_compare(bytes_str(left), bytes_str(right)),
                         (a / 3 > b / 3) - (a / 3 < b / 3), "%s, %s", left,
                         right);
        }
    }
}

static void expect_field(const char *template, const char *expected)
{
    char *text = with_quotes(template);
    struct buf out = {0};
    bool failed = sink_template_check(text, "f", error) != 0;
    if (!failed) {
        (void)sink_template_expand(&out, text, &values, SINK_ENCODE_NONE, "-");
        failed = values.failed;
        memcpy(error, values.error, sizeof error);
    }
    expect_result(template, failed, &out, expected);
    mem_free(text);
}

Test(payload, fields_keep_their_digits)
{
    receive("{'a': {'b': [1.50, 'x\\u00e9', null, true], '0': -0},"
            " 't.max': 1E+999, 'n': 1, 'n': 123456789012345678901234567890}");
    expect_field("${payload.a.b[0]} ${payload.a.b.1} ${payload.a.0}",
                 "1.50 xé -0");
    expect_field("${payload.a}", "{'b':[1.50,'xé',null,true],'0':-0}");
    expect_field("${payload['t.max']} ${payload.n}",
                 "1E+999 123456789012345678901234567890");
    expect_field("${payload.a.b[2]}${payload.a.b[4]}${payload.a[0]}"
                 "${payload.n.x}${payload.a.b['0']}${payload.a.b[3]}",
                 "-----true");
    expect_field("${clientid} ${username} ${published_ms}", "c,1 - 1500");
    expect_field("${published_ns}", "1500000007");
    message.id = "00000000000005dc0000000000100001";
    expect_field("${published_ns}", "1500048577");
}

Test(payload, invalid_paths_are_refused)
{
    static const char *const texts[] = {
        "x${payload.}",           "x${payload..a}",  "x${payload[]}",
        "x${payload[-1]}",        "x${payload[1}",   "x${payload['a]}",
        "x${payloads}",           "x${payload.a b}", "x${payload.a[0]b}",
        "x${payload[1234567890]}"};
    for (size_t i = 0; i < COUNT(texts); i++) {
        expect_field(texts[i], "!f has an invalid placeholder at byte 2");
    }
}

Test(payload, only_json_is_parsed)
{
    static const char *const texts[] = {
        "",     "{",     "[01]",    "[1.]",    "[.5]",      "[1e]",   "[--1]",
        "[+1]", "[1 2]", "[1.5.5]", "[true1]", "'\\ud800'", "'\xff'", "{} {}"};
    for (size_t i = 0; i < COUNT(texts); i++) {
        receive(texts[i]);
        expect_field("${payload}", texts[i]);
        expect_field("${payload.a}", "!the payload is not valid JSON");
    }
    receive("[1234567, 1e999, ?]");
    expect_field("${payload.a}", "!(near byte 18)");
}

/* The payload is `before` and `after`, each `count` times, around `middle`. */
static void expect_repeated(const char *before, const char *middle,
                            const char *after, size_t count,
                            const char *expected)
{
    struct buf text = {0};
    buf_add_u8(&text, '[');
    for (size_t i = 0; i <= 2 * count; i++) {
        buf_add_str(&text, i < count ? before : i == count ? middle : after);
    }
    buf_add(&text, "]", 2);
    receive((const char *)text.data);
    expect_field("${payload.a}", expected);
    buf_close(&text);
}

Test(payload, limits_are_exact)
{
    expect_repeated("[", "'[\\'['", "]", SINK_PAYLOAD_DEPTH_MAX - 1, "-");
    expect_repeated("[", "", "]", SINK_PAYLOAD_DEPTH_MAX, "!too deep");
    expect_repeated("1,", "1", "", SINK_PAYLOAD_VALUES_MAX - 1, "-");
    expect_repeated("1,", "1", "", SINK_PAYLOAD_VALUES_MAX, "!100000 values");
    expect_repeated(" ", "", "", SINK_PAYLOAD_BYTES_MAX - 2, "-");
    expect_repeated(" ", "", "", SINK_PAYLOAD_BYTES_MAX - 1, "!1048577 bytes");
}

static void expect_where(const char *first, const char *second,
                         const char *expected)
{
    static const char *const names[] = {"yes", "no", "unknown"};
    char *text = with_quotes(first);
    json_t *list = json_pack("[ss*]", text, second);
    struct sink_where *where = sink_where_create(list, error);
    struct buf out = {0};
    json_decref(list);
    if (where != NULL) {
        buf_add_str(&out, names[sink_where_match(where, &values)]);
    }
    expect_result(first, where == NULL, &out, expected);
    sink_where_destroy(where);
    mem_free(text);
}

Test(where, compares_by_the_type_of_the_constant)
{
    static const char *const holding[] = {"payload.c > 30",
                                          "payload.c>=30.50",
                                          "payload.c = 305e-1",
                                          " payload.c <= 30.5 ",
                                          "payload.s < 32",
                                          "payload.s == '31'",
                                          "payload.c != '30.5'",
                                          "payload.on == true",
                                          "payload.on != 1",
                                          "payload.z == null",
                                          "payload.none == null",
                                          "payload.none != 5",
                                          "payload.o != null",
                                          "payload['a b'] == é",
                                          "topic.2 == 12.0",
                                          "topic.2 != 012",
                                          "topic.3 == 'x y'",
                                          "topic.1 < 'ab'",
                                          "topic.4 != test",
                                          "${clientid} == 'c,1'",
                                          "retain == false",
                                          "qos > 0",
                                          "payload.big > 18446744073709551614"};
    static const char *const failing[] = {
        "payload.c > 30.5",  "payload.c != 30.5", "payload.none < 1",
        "payload.none >= 1", "payload.o > 0",     "payload.on >= 0",
        "topic.1 > 0",       "payload.z != null", "username == ''"};
    receive("{'c': 30.5, 's': '31', 'on': true, 'z': null, 'o': {},"
            " 'a b': 'é', 'big': 18446744073709551615}");
    for (size_t i = 0; i < COUNT(holding); i++) {
        expect_where(holding[i], NULL, "yes");
        expect_where(holding[i], "qos == 2", "no");
    }
    for (size_t i = 0; i < COUNT(failing); i++) {
        expect_where(failing[i], "qos == 1", "no");
    }
}

Test(where, parses_the_payload_only_if_that_decides)
{
    receive("21.5\n");
    expect_where("payload > 21", NULL, "yes");
    receive("text");
    expect_where("payload.c > 1", "topic.1 == b", "no");
    expect_where("payload.c > 1", "topic.1 == a", "unknown");
    cr_expect_not_null(strstr(values.error, "not valid JSON"));
}

Test(payload, a_byte_order_mark_and_a_terminator_are_ignored)
{
    receive("\xEF\xBB\xBF{'c': 1.50}");
    expect_field("${payload.c}", "1.50");
    receive("");
    message.payload = bytes_of("[1.50]\n\0", 9);
    expect_field("${payload[0]}", "1.50");
    receive("");
    message.payload = bytes_of("21.5", 5);
    expect_where("payload > 21", NULL, "yes");
    receive("");
    message.payload = bytes_of("[1]\0[2]", 8);
    expect_field("${payload[0]}", "!not valid JSON (near byte 4)");
}

Test(where, errors_give_the_position)
{
    static const char *const cases[][2] = {
        {"", "!where[0] must be a string"},
        {" temp > 1", "!byte 2: expected the name"},
        {"${qos > 1", "!byte 1: expected the name"},
        {"qos", "!byte 4: expected one of"},
        {"qos => 1", "!byte 5: expected one of"},
        {"qos ==", "!byte 7: expected a number, a word"},
        {"qos == ${qos}", "!byte 8: expected a number, a word"},
        {"qos > 1O", "!byte 7: expected a number, or a string"},
        {"qos == 'a", "!byte 8: expected a JSON string"},
        {"qos == 'é' x", "!byte 13: expected the end"},
        {"qos > 1 and qos < 2", "!byte 9: expected the end"}};
    for (size_t i = 0; i < COUNT(cases); i++) {
        expect_where(cases[i][0], NULL, cases[i][1]);
    }
    expect_where("qos > 1", "?", "!where[1] is invalid");
}

/* Without an escaping, the template is parsed as JSON. */
static void expect_body(const char *escaping, const char *template,
                        const char *expected)
{
    char *text = with_quotes(template);
    struct sink_body body = {
        .escaping_name = escaping,
        .template = escaping != NULL ? json_string(text)
                                     : json_loads(text, JSON_DECODE_ANY, NULL)};
    struct buf out = {0};
    cr_assert_not_null(body.template, "%s", template);
    bool failed = sink_body_check(&body, error) != 0 ||
                  sink_body_write(&out, &body, &values, false, error) != 0;
    expect_result(template, failed, &out, expected);
    json_decref(body.template);
    mem_free(text);
}

/* expect_body() reads an apostrophe as a double quote. */
static void expect_row(const char *template, const char *expected)
{
    struct sink_body body = {.escaping_name = "spreadsheet",
                             .template = json_string(template)};
    struct buf out = {0};
    cr_assert_eq(sink_body_check(&body, error), 0, "%s", error);
    cr_assert_eq(sink_body_write(&out, &body, &values, false, error), 0);
    buf_add_u8(&out, 0);
    cr_expect_str_eq((const char *)out.data, expected);
    json_decref(body.template);
    buf_close(&out);
}

Test(body, no_value_makes_a_formula_in_a_spreadsheet)
{
    receive("{'f': '=1+1', 'p': '+49', 'm': '-1-A1', 'a': ' \\t@A', 'n': -5, "
            "'t': '-1.5', 'e': '', 'w': '\\uff1d1', 'q': 'a\\',=1'}");
    expect_row("${payload.f},${payload.p},${payload.m}\r\n${payload.a}",
               "\"'=1+1\",\"'+49\",\"'-1-A1\"\r\n\"' \t@A\"");
    expect_row("${payload.n},${payload.t},${payload.e},${username},=A1",
               "-5,\"-1.5\",\"\",,=A1");
    expect_row("${payload.w},${payload.q}", "\"'\uFF1D1\",\"a\"\",=1\"");
    expect_row("\"${payload.e}-A${qos}\",\"x,${payload.f}\",\"=A1\"",
               "\"'-A1\",\"x,=1+1\",\"=A1\"");
    expect_body("csv", "${payload.f}", "'=1+1'");
}

Test(body, an_object_keeps_types)
{
    receive("{'n': 0.10, 's': '\\',\\n', 'o': [{}]}");
    expect_body(NULL,
                "{'a': ['${payload.n}', '${payload.s}', '${payload.o}', "
                "'${payload.z}', '${qos}', '${retain}', '${topic.2}']}",
                "{'a':[0.10,'\\',\\n',[{}],null,1,false,'12']}");
    expect_body(NULL, "{'\\'': '\\'${payload.s}${payload.n}', 'e': ''}",
                "{'\\'':'\\'\\',\\n0.10','e':''}");
    expect_body(NULL, "{'k': [0.1, 1.0, -9223372036854775807, null, {}]}",
                "{'k':[0.1,1.0,-9223372036854775807,null,{}]}");
    expect_body(NULL, "{'p': '${payload}'}",
                "{'p':{'n':0.10,'s':'\\',\\n','o':[{}]}}");
    expect_body(NULL, "{'a': ' ${payload.z}'}",
                "!${payload.z} in body is missing");
    receive("on");
    expect_body(NULL, "{'p': '${payload}'}", "{'p':'on'}");
    expect_body(NULL, "{'p': '${payload.p}'}", "!not valid JSON");
    receive("\xff");
    expect_body(NULL, "{'p': '${payload}'}", "!is not UTF-8");
}

Test(body, text_is_escaped_for_its_place)
{
    receive("{'s': 'a \\'b\\',=\\\\c', 'nl': '1\\n2', 'n': 5, 'e': ''}");
    expect_body("json", "['${payload.s}', ${payload.n}, '\\'', ${username}]\n1",
                "['a \\'b\\',=\\\\c', 5, '\\'', null]\n1");
    expect_body("csv", "${payload.s},${payload.n},${username},'x${clientid}'",
                "'a ''b'',=\\c',5,,'xc,1'");
    expect_body("url", "s=${payload.s}&e=${payload.e}",
                "s=a%20%22b%22%2C%3D%5Cc&e=");
    expect_body("none", "${payload.nl} ${clientid}", "1\n2 c,1");
    expect_body(
        "influxdb",
        "${payload.s},t=${payload.s} ${clientid}='${payload.s}"
        "${payload.nl}',n=${topic.2}i ${published_ms}",
        "a\\ 'b'\\,=\\c,t=a\\ 'b'\\,\\=\\c c\\,1='a \\'b\\',=\\\\c1\\n2'"
        ",n=12i 1500");
    expect_body("influxdb", "m,t=${payload.nl} f=1", "!control character");
    expect_body("influxdb", "m,t=${payload.e} f=1", "!is empty");
    expect_body("influxdb", "m f=${payload.s}", "!is not a number");
    expect_body("influxdb", "m f=1 ${retain}", "!is not an integer");
}

Test(body, errors_give_the_position)
{
    static const char *const cases[][3] = {
        {NULL, "{'a': [1, {'b': 'x${y}'}]}",
         "!body.a[1].b has an invalid placeholder at byte 2"},
        {NULL, "{'${id}': 1}", "!body.${id}: the name"},
        {NULL, "{'a': [[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]}", "!deeper than 16"},
        {NULL, "[]", "!a JSON object or a string"},
        {NULL, "'text'", "!requires escaping"},
        {"none", "a${", "!placeholder at byte 2"},
        {"json", "{'a': ${id},}", "!byte 13: it is not valid JSON"},
        {"json", "[1${qos}]", "!it is not valid JSON"},
        {"json", "${id}${id}", "!byte 6: a second JSON value"},
        {"json", "{'${id}' : 1}", "!byte 3: the name of a member"},
        {"json", "'\\${id}'", "!byte 3: a placeholder cannot follow"},
        {"json", "'\\u00${id}'", "!it is not valid JSON"},
        {"csv", "a,${id}x", "!byte 3: a placeholder must be a whole field"},
        {"csv", "a'${id}'", "!byte 2: a quote must start"},
        {"csv", "'${id}", "!byte 7: a quote is not closed"},
        {"influxdb", "m,t=${id}", "!byte 10: a line needs a field"},
        {"influxdb", "m f=1\n m f=1", "!byte 7: a line must start"},
        {"influxdb", "m f='${id}", "!byte 11: a line ends inside quotes"},
        {"influxdb", "m f=1'${id}'", "!byte 6: a quote must start"}};
    receive("{}");
    for (size_t i = 0; i < COUNT(cases); i++) {
        expect_body(cases[i][0], cases[i][1], cases[i][2]);
    }
}

Test(body, has_a_size_limit)
{
    char *payload = mem_zalloc(1, SINK_BODY_MAX / 2 + 2);
    memset(payload, 'x', SINK_BODY_MAX / 2 + 1);
    receive(payload);
    mem_free(payload);
    expect_body("none", "${payload}${payload}", "!the body exceeds");
    expect_body(NULL, "{'p': '${payload}'}", "!too large to parse");
}
