/* Lets the API present the node's cluster certificate to a client that asks for
 * the cluster's CA in its handshake, and not for the CA of admin_certfile. So
 * avocetctl can verify a node, whichever certificate browsers get. */
#ifndef ADMIN_HTTP_CORE_NODE_CERTIFICATE_H
#define ADMIN_HTTP_CORE_NODE_CERTIFICATE_H

struct ssl_ctx_st;

/* Call it on the main thread, before `api` is used. `api` then owns the
 * certificate. Does nothing if `api` or `certfile` is NULL, or if the files
 * cannot be read, as after a switch of the user. */
void node_certificate_offer(struct ssl_ctx_st *api, const char *certfile,
                            const char *keyfile);

#endif
