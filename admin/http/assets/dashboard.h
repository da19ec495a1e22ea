/* The dashboard: files that are part of the program (sources: admin/dashboard),
 * open to everybody. What they show they ask the API for, with a login. */
#ifndef ADMIN_HTTP_DASHBOARD_H
#define ADMIN_HTTP_DASHBOARD_H

#include <stdbool.h>

struct evhttp_request;

/* Answers GET and HEAD for one of the files; false: it is none. */
bool dashboard_answer(struct evhttp_request *client, const char *path);

#endif
