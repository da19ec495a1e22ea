/* Gets and renews the access token of an HTTP sink. It makes one token request
 * at a time, and repeats a failed one at most once a second. A token is renewed
 * after three quarters of its lifetime; if that fails, it is used until it
 * expires.
 * Owner: the sink's thread, unless stated otherwise. */
#ifndef PLUGINS_SINKS_HTTP_OAUTH2_H
#define PLUGINS_SINKS_HTTP_OAUTH2_H

#include "plugins/kit/endpoint.h"
#include "plugins/sinks/http/oauth2_protocol.h"

struct oauth2;

/* After curl_global_init(). `endpoint` is the sink's: its time-out, proxy and
 * certificates also apply to the token server. The strings of both arguments
 * must outlive the result. Returns NULL if libcurl fails. */
struct oauth2 *oauth2_create(const struct oauth2_settings *settings,
                             const struct endpoint_options *endpoint);
/* True if there is no token to use, or it is time to renew it. */
bool oauth2_is_due(const struct oauth2 *o);
/* Requests a token if one is due, which blocks for up to the time-out. Returns
 * 0 if there is a token to use, or -1 with an error. */
int oauth2_renew(struct oauth2 *o, char *error);
/* The last token, or "". It changes only in oauth2_renew(). */
const char *oauth2_token(const struct oauth2 *o);
/* The service has responded to that token with 401. Returns true if the token
 * is to be replaced. That happens at most every 5 s, because a service that
 * also refuses the new token has another reason. */
bool oauth2_discard(struct oauth2 *o);
/* Any thread. A running request and all later ones fail promptly. */
void oauth2_interrupt(struct oauth2 *o);
void oauth2_destroy(struct oauth2 *o); /* accepts NULL */

#endif
