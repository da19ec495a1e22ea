/* The settings and messages of OAuth 2's client credentials grant (RFC 6749,
 * section 4.4). No error quotes a secret, a token or a response. Pure. */
#ifndef PLUGINS_SINKS_HTTP_OAUTH2_PROTOCOL_H
#define PLUGINS_SINKS_HTTP_OAUTH2_PROTOCOL_H

#include "plugins/sinks/sink.h"

#define OAUTH2_TOKEN_MAX          16384U /* bytes */
#define OAUTH2_RESPONSE_MAX       65536U /* bytes */
#define OAUTH2_LIFETIME_DEFAULT_S 3600U  /* without expires_in */
#define OAUTH2_LIFETIME_MAX_S     86400U
/* With an expires_in of 0, which means either "about to expire" or "never". */
#define OAUTH2_LIFETIME_ZERO_S 10U

/* Borrows from the JSON object that it was read from. */
struct oauth2_settings {
    const char *token_url; /* NULL: OAuth 2 is not used */
    const char *client_id, *client_secret;
    const char *scope, *audience, *resource, *cafile; /* each may be NULL */
    bool credentials_in_body; /* else in Basic authentication */
};

struct oauth2_token {
    char text[OAUTH2_TOKEN_MAX + 1];
    uint32_t lifetime_s; /* 1 to OAUTH2_LIFETIME_MAX_S */
};

/* `object` may be NULL. Returns 0, or -1 with an error that names the field. */
int oauth2_settings_read(struct oauth2_settings *out, const json_t *object,
                         char *error);
/* Can this follow "Bearer " in a header? It must be visible ASCII. */
bool oauth2_token_is_valid(struct bytes token);

/* Appends the body of a token request. */
void oauth2_request_body(struct buf *out, const struct oauth2_settings *s);
/* Returns 0, or -1 with an error; `out` is then unchanged. */
int oauth2_response_parse(struct oauth2_token *out, long status,
                          struct bytes body, char *error);

#endif
