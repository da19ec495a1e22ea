/* Rotates the TLS ticket keys, and stores them in the data directory so that
 * tickets survive a restart. A thread of its own does both once a second. A
 * file that cannot be read or written is logged, and costs only resumptions.
 * Owner: the thread that starts the broker. */
#ifndef BROKER_TICKET_STORE_H
#define BROKER_TICKET_STORE_H

struct ticket_keys;
struct ticket_store;

/* Loads the stored keys into `keys`, whose lifetime must be set. */
struct ticket_store *ticket_store_start(const char *data_dir,
                                        struct ticket_keys *keys);
/* Stores the keys a last time, and frees the store. Accepts NULL. */
void ticket_store_stop(struct ticket_store *s);

/* For a node without TLS: erases the keys that an earlier run left. */
void ticket_store_erase(const char *data_dir);

#endif
