#include "plugins/sinks/http/oauth2_protocol.h"

#include "base/percent.h"
#include "plugins/sinks/common/fields.h"
#include "plugins/sinks/common/result.h"

#include <curl/curl.h>
#include <stdlib.h>
#include <strings.h>

/* ---- settings */

/* The URL is shown, so it must not hold credentials. */
static bool is_token_url(const char *text)
{
    char *user = NULL;
    CURLU *url = curl_url();
    bool valid = (strncmp(text, "http://", 7) == 0 ||
                  strncmp(text, "https://", 8) == 0) &&
                 strchr(text, '#') == NULL && url != NULL &&
                 curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
                 curl_url_get(url, CURLUPART_USER, &user, 0) == CURLUE_NO_USER;
    curl_free(user);
    curl_url_cleanup(url);
    return valid;
}

int oauth2_settings_read(struct oauth2_settings *out, const json_t *object,
                         char *error)
{
    *out = (struct oauth2_settings){0};
    if (object == NULL) {
        return 0;
    }
    char cause[SINK_ERROR_SIZE];
    const char *client_auth = "basic";
    const struct sink_field fields[] = {
        {"token_url", .text = &out->token_url, .required = true},
        {"client_id", .text = &out->client_id, .required = true},
        {"client_secret", .text = &out->client_secret, .required = true,
         .secret = true},
        {"scope", .text = &out->scope},
        {"audience", .text = &out->audience},
        {"resource", .text = &out->resource},
        {"client_auth", .text = &client_auth, .choices = "basic, post"},
        {"cafile", .text = &out->cafile, .path = true},
    };
    if (sink_fields_read(fields, sizeof fields / sizeof fields[0], object,
                         cause) != 0) {
        return sink_error(error, "oauth2: %s", cause);
    }
    if (!is_token_url(out->token_url)) {
        return sink_error(error, "oauth2: token_url must be an http:// or "
                                 "https:// URL without credentials and '#'");
    }
    if (out->cafile != NULL && strncmp(out->token_url, "https:", 6) != 0) {
        return sink_error(error,
                          "oauth2: cafile requires an https:// token_url");
    }
    out->credentials_in_body = strcmp(client_auth, "post") == 0;
    return 0;
}

bool oauth2_token_is_valid(struct bytes token)
{
    for (size_t i = 0; i < token.len; i++) {
        if (token.p[i] <= ' ' || token.p[i] >= 0x7F) {
            return false;
        }
    }
    return token.len > 0 && token.len <= OAUTH2_TOKEN_MAX;
}

/* ---- the request */

static void add_parameter(struct buf *out, const char *name, const char *value)
{
    if (value != NULL) {
        buf_printf(out, "&%s=", name);
        percent_encode(out, bytes_str(value), PERCENT_KEEP_UNRESERVED);
    }
}

void oauth2_request_body(struct buf *out, const struct oauth2_settings *s)
{
    buf_add_str(out, "grant_type=client_credentials");
    add_parameter(out, "scope", s->scope);
    add_parameter(out, "audience", s->audience);
    add_parameter(out, "resource", s->resource);
    if (s->credentials_in_body) {
        add_parameter(out, "client_id", s->client_id);
        add_parameter(out, "client_secret", s->client_secret);
    }
}

/* ---- the response */

/* Only the standard codes are repeated, because any other text may echo the
 * client secret. */
static int report_refusal(long status, const json_t *response, char *error)
{
    static const char *const codes[] = {
        "invalid_request",        "invalid_client", "invalid_grant",
        "unauthorized_client",    "invalid_scope",  "access_denied",
        "unsupported_grant_type", "server_error",   "temporarily_unavailable",
        "invalid_target"};
    const char *code = json_string_value(json_object_get(response, "error"));
    for (size_t i = 0; code != NULL && i < sizeof codes / sizeof *codes; i++) {
        if (strcmp(code, codes[i]) == 0) {
            return sink_error(error,
                              "the token server responded with status %ld: %s",
                              status, codes[i]);
        }
    }
    return sink_error(error, "the token server responded with status %ld",
                      status);
}

/* Some servers send the number as a string. */
static uint32_t lifetime_of(const json_t *expires_in)
{
    double seconds =
        json_is_string(expires_in)
            ? (double)strtoll(json_string_value(expires_in), NULL, 10)
            : json_number_value(expires_in);
    if (seconds < 1) {
        const char *text = json_string_value(expires_in);
        bool is_given =
            json_is_number(expires_in) || (text != NULL && text[0] == '0');
        return is_given && seconds >= 0 ? OAUTH2_LIFETIME_ZERO_S
                                        : OAUTH2_LIFETIME_DEFAULT_S;
    }
    return seconds < OAUTH2_LIFETIME_MAX_S ? (uint32_t)seconds
                                           : OAUTH2_LIFETIME_MAX_S;
}

static int read_token(struct oauth2_token *out, const json_t *response,
                      char *error)
{
    const json_t *token = json_object_get(response, "access_token");
    const char *type =
        json_string_value(json_object_get(response, "token_type"));
    if (!json_is_string(token)) {
        return sink_error(error, "the token server's response is not a JSON "
                                 "object with access_token");
    }
    struct bytes text =
        bytes_of(json_string_value(token), json_string_length(token));
    if (!oauth2_token_is_valid(text)) {
        return sink_error(error,
                          "the token server's access_token is not 1 to %u "
                          "visible ASCII characters",
                          OAUTH2_TOKEN_MAX);
    }
    /* Apigee calls it BearerToken. */
    if (type != NULL && strcasecmp(type, "Bearer") != 0 &&
        strcasecmp(type, "BearerToken") != 0) {
        return sink_error(error, "the token server's token_type is not Bearer");
    }
    memcpy(out->text, text.p, text.len);
    out->text[text.len] = '\0';
    out->lifetime_s = lifetime_of(json_object_get(response, "expires_in"));
    return 0;
}

int oauth2_response_parse(struct oauth2_token *out, long status,
                          struct bytes body, char *error)
{
    json_t *response = json_loadb((const char *)body.p, body.len, 0, NULL);
    int rc = status / 100 == 2 ? read_token(out, response, error)
                               : report_refusal(status, response, error);
    json_decref(response);
    return rc;
}
