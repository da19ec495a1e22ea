/* Gets and renews the access token of an HTTP sink. It makes one token request
 * at a time, and repeats a failed one at most once a second. A token is renewed
 * after three quarters of its lifetime, and is used until it is replaced or
 * expires.
 * Owner: the sink's thread. */
#ifndef PLUGINS_SINKS_HTTP_OAUTH2_H
#define PLUGINS_SINKS_HTTP_OAUTH2_H

#include "plugins/kit/endpoint.h"
#include "plugins/sinks/http/oauth2_protocol.h"

#include <curl/curl.h>

struct oauth2;

/* After curl_global_init(). `endpoint` is the sink's: its time-out, proxy and
 * certificates also apply to the token server. The strings of both arguments
 * must outlive the result, and so must `multi`, which the caller drives.
 * Returns NULL if libcurl fails. */
struct oauth2 *oauth2_create(const struct oauth2_settings *settings,
                             const struct endpoint_options *endpoint,
                             CURLM *multi);
/* Starts a token request if one is due. True if requests must wait for it,
 * because there is no token or it is about to expire. */
bool oauth2_renew(struct oauth2 *o);
bool oauth2_is_renewing(const struct oauth2 *o);
/* Handles the end of a transfer. False if it is not the token request. */
bool oauth2_finish(struct oauth2 *o, const CURLMsg *done);
/* Ends the token request without a result, if one is in flight. */
void oauth2_cancel(struct oauth2 *o);
/* The token to use, or NULL with an error. */
const char *oauth2_token(const struct oauth2 *o, char *error);
/* Identifies that token. */
uint64_t oauth2_serial(const struct oauth2 *o);
/* The service has responded to this token with 401. Returns true if the token
 * has been or will be replaced. That happens at most every 5 s, because a
 * service that also refuses the new token has another reason. */
bool oauth2_discard(struct oauth2 *o, uint64_t serial);
void oauth2_destroy(struct oauth2 *o); /* accepts NULL */

#endif
