/* The routes under /sinks. Owner: the admin thread. */
#ifndef ADMIN_HTTP_SINKS_HANDLERS_H
#define ADMIN_HTTP_SINKS_HANDLERS_H

struct request;

/* These run on the leader, which also runs the sinks. */
void api_sinks_list(struct request *q);
void api_sinks_get(struct request *q);
void api_sinks_put(struct request *q);
void api_sinks_delete(struct request *q);
void api_sinks_pause(struct request *q);
void api_sinks_resume(struct request *q);

/* Responds with the sink that the path names, as this node has it. */
void sinks_reply_one(struct request *q);

/* Runs on the node that receives the request. */
void api_sinks_test(struct request *q);

#endif
