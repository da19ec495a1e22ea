/* Gives up root after the ports are bound. */
#ifndef ADMIN_DAEMON_USER_H
#define ADMIN_DAEMON_USER_H

/* Becomes `user` with its groups when running as root; NULL or not root: does
 * nothing. What root made in the node's directory `dir` becomes the user's, if
 * the directory is closed to others, as avocetd makes it; so does the open log
 * file `log` (NULL: none), for the user has to open it again. 0, or ERR_DENIED
 * after a sentence on stderr. */
int daemon_become_user(const char *user, const char *dir, const char *log);

/* The same switch, without changing any file. */
struct passwd;
int daemon_switch_user(const struct passwd *pw);

/* For an offline command that ran as root: gives the stores that it made in
 * `dir` to the owner of the data directory `data_dir`. Does nothing for another
 * user. 0, or ERR_DENIED after a message on stderr. */
int daemon_return_stores(const char *data_dir, const char *dir);

/* If root runs it, switches to the owner of `dir`, if that exists. */
int daemon_become_owner(const char *dir);

#endif
