/* One row for each command:
 *
 *   X(type, member of struct command, lowest feature level, encoder, decoder,
 *     handler)
 *
 * command.c expands the encoders and decoders, and machine/machine.c the
 * handlers, so no layer refers to one above it. The compiler reports a type
 * without a row. Below its level a command is ignored. */
#ifndef BROKER_STATE_GROUND_COMMAND_TABLE_H
#define BROKER_STATE_GROUND_COMMAND_TABLE_H

#define COMMAND_TABLE(X)                                                       \
    X(OPEN, open, 1, open_put, open_take, machine_do_open)                     \
    X(CLOSED, closed, 1, closed_put, closed_take, machine_do_closed)           \
    X(SUBSCRIBE, subscribe, 1, subscribe_put, subscribe_take,                  \
      machine_do_subscribe)                                                    \
    X(UNSUBSCRIBE, unsubscribe, 1, unsubscribe_put, unsubscribe_take,          \
      machine_do_unsubscribe)                                                  \
    X(INTEREST, interest, 1, interest_put, interest_take, machine_do_interest) \
    X(PUBLISH, publish, 1, publish_put, publish_take, machine_do_publish)      \
    X(RELEASE, release, 1, release_put, release_take, machine_do_release)      \
    X(ACK, ack, 1, ack_put, ack_take, machine_do_ack)                          \
    X(FIRE, fire, 1, fire_put, fire_take, machine_do_fire)                     \
    X(CANCEL, cancel, 1, command_cancel_encode, command_cancel_decode,         \
      machine_do_cancel)                                                       \
    X(EXPIRE, expire, 1, expire_put, expire_take, machine_do_expire)           \
    X(SETTLE, settle, 1, settle_put, settle_take, machine_do_settle)           \
    X(REPLAY, replay_max, 1, slice_put, slice_take, machine_do_replay)         \
    X(KICK, kick, 1, kick_put, kick_take, machine_do_kick)                     \
    X(SETTING, setting, 1, setting_put, setting_take, machine_do_setting)      \
    X(MOVE, move, 1, command_move_encode, command_move_decode,                 \
      machine_do_move)                                                         \
    X(CLOCK, clock, 4, command_clock_encode, command_clock_decode,             \
      machine_do_clock)                                                        \
    X(DRAIN, drain, 1, command_drain_encode, command_drain_decode,             \
      machine_do_drain)                                                        \
    X(PASS, pass, 1, pass_put, pass_take, machine_do_pass)                     \
    X(REFILL, refill, 2, command_refill_encode, command_refill_decode,         \
      machine_do_refill)                                                       \
    X(SHELVE, shelve, 2, command_shelve_encode, command_shelve_decode,         \
      machine_do_shelve)                                                       \
    X(LETTERS, letters, 2, command_letters_encode, command_letters_decode,     \
      machine_do_letters)                                                      \
    X(IMPORT, import, 2, import_put, import_take, import_apply)                \
    X(SINK, sink, 2, command_sink_encode, command_sink_decode,                 \
      machine_do_sink)                                                         \
    X(FANOUT, fanout_max, 3, slice_put, slice_take, machine_do_fanout)         \
    X(REVOKE, revoke, 3, command_revoke_encode, command_revoke_decode,         \
      machine_do_revoke)                                                       \
    X(JOBS, jobs, 3, command_jobs_encode, command_jobs_decode,                 \
      machine_do_jobs)                                                         \
    X(SHELVE_BLOCKED, shelve_blocked, 3, command_shelve_blocked_encode,        \
      command_shelve_blocked_decode, machine_do_shelve_blocked)                \
    X(SINK_HOLD, sink_hold, 3, command_sink_hold_encode,                       \
      command_sink_hold_decode, machine_do_sink_hold)                          \
    X(BRIDGE, bridge, 5, command_bridge_encode, command_bridge_decode,         \
      machine_do_bridge)                                                       \
    X(SET_ASIDE, set_aside, 4, command_set_aside_encode,                       \
      command_set_aside_decode, machine_do_set_aside)                          \
    X(PURGE, purge, 4, command_purge_encode, command_purge_decode,             \
      machine_do_purge)                                                        \
    X(END_GROUP, end_group, QUEUE_LIFE_LEVEL, command_end_group_encode,        \
      command_end_group_decode, machine_do_end_group)                          \
    X(STEP, publish, 3, step_put, step_take, machine_do_step)                  \
    X(SEEK, seek, 3, command_seek_encode, command_seek_decode, machine_do_seek)

#endif
