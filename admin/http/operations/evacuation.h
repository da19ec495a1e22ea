/* Emptying this node before it is shut down: its ports refuse who comes, and
 * its clients are asked to go on elsewhere, so many a second. Their sessions
 * are on every node anyway. Holds until it is stopped, or the node ends. */
#ifndef ADMIN_HTTP_EVACUATION_H
#define ADMIN_HTTP_EVACUATION_H

struct evacuation;
struct http;

struct evacuation *evacuation_create(struct http *h);
void evacuation_destroy(struct evacuation *e);

#endif
