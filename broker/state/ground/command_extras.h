/* Optional parts of commands. An empty one takes no bytes, so older versions
 * can read the command. Malformed input fails the reader.
 * Private to command.c. */
#ifndef BROKER_STATE_GROUND_COMMAND_EXTRAS_H
#define BROKER_STATE_GROUND_COMMAND_EXTRAS_H

#include "broker/state/ground/command.h"

/* The end of PUBLISH and STEP; it needs machine level 4. */
void command_extras_encode(struct buf *out, const struct command_publish *p);
void command_extras_decode(struct reader *r, struct command_publish *p);

/* OPEN's flags are full, so two more share the byte of the MQTT version. */
void command_version_encode(struct buf *out, const struct command_open *o);
void command_version_decode(struct reader *r, struct command_open *o);

/* All of REVOKE. */
void command_revoke_encode(struct buf *out, const struct command_revoke *c);
void command_revoke_decode(struct reader *r, struct command_revoke *c);

/* The end of PASS. */
void command_sent_to_encode(struct buf *out, const struct command_pass *c);
void command_sent_to_decode(struct reader *r, struct command_pass *c);

/* A list after a tag, with which nothing else in its place may begin. */
void command_section_encode(struct buf *out, uint8_t tag, struct bytes list);
struct bytes command_section_decode(struct reader *r, uint8_t tag);

#endif
