/* What SETTING and SUBSCRIBE do for streams. Private to this folder. */
#ifndef BROKER_STATE_COMMANDS_STREAMS_H
#define BROKER_STATE_COMMANDS_STREAMS_H

#include "broker/state/ground/store/holdings.h"
#include "broker/state/model/machine_internal.h"

/* False if the setting is a stream's, and must be ignored. */
bool stream_setting_allowed(const struct machine *m,
                            const struct command_setting *c);
/* Call around storing any setting, and pass on what the first one returns: the
 * group of a stream that the setting deletes, or NULL. */
struct group *stream_setting_begin(const struct machine *m,
                                   const struct command_setting *c);
void stream_setting_end(struct machine *m, const struct command_setting *c,
                        struct group *deleted);
/* Would a group with this name and filter be one reader too many? */
bool stream_readers_are_full(const struct machine *m, struct bytes group,
                             struct bytes filter);

/* Does the subscription read a stream, at the machine's level? */
bool stream_is_subscription(const struct machine *m,
                            const struct topic_filter *t);
struct stream_reader_name {
    char text[sizeof "$reader.0123456789abcdef"];
};
/* Gives a plain subscription of a stream the name of its private group. */
void stream_name_reader(struct topic_filter *t, const struct session *s,
                        struct stream_reader_name *storage);
/* Call before the session joins that group. Creates the reader at `offset`,
 * unless it exists. Returns 0, or the reason code of a refusal. */
uint8_t stream_prepare_join(struct machine *m, const struct session *s,
                            const struct topic_filter *t,
                            const struct command_filter *options,
                            struct holder_id user);

#endif
