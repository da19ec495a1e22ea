/* The route handlers of this folder. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CALLS_HANDLERS_H
#define ADMIN_HTTP_CALLS_HANDLERS_H

struct request;

void api_request_post(struct request *q);
/* The same call in the format of EMQX's plugin emqx_sync_request. */
void api_request_post_emqx(struct request *q);

#endif
