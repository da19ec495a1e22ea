/* The feature levels of the broker. A cluster runs at the highest level that
 * all its members offer, and that level never falls. Each name below gives the
 * level from which a behaviour applies.
 *
 * A released level is permanent: it must apply every log as its release did.
 * cluster/common/levels.h has the levels of replication. */
#ifndef BROKER_MQTT_LEVELS_H
#define BROKER_MQTT_LEVELS_H

/* The level of version 0.1.0, and of every new state. */
#define FIRST_LEVEL 1U
/* The highest level that this version offers. */
#define MACHINE_LEVEL_MAX 10U

/* ---- level 2: version 0.2.0 */

/* Backlogs continue on disk, and a full one refuses publishers. */
#define LANES_LEVEL 2U
/* Dead letters are stored, and can be replayed. */
#define LETTERS_LEVEL 2U
/* Jobs can be rejected and retried, and an overdue member is probed. */
#define RETRY_LEVEL 2U
/* A delayed message can repeat on a cron schedule. */
#define CRON_LEVEL 2U
/* A message whose date has passed does not overtake those that are due. */
#define OVERDUE_ORDER_LEVEL 2U
/* A due message that has no subscriber is kept. */
#define UNMATCHED_TIMERS_LEVEL 2U
/* The data of other brokers can be imported. */
#define IMPORT_LEVEL 2U
/* Sinks deliver messages to other systems. */
#define SINK_LEVEL 2U
/* A QoS 2 job is offered to its member's node, which claims it. */
#define JOB_OFFERS_LEVEL 2U
/* The windows of members and sessions are also limited in bytes. */
#define WINDOW_BYTES_LEVEL 2U
/* A group can outlive its last member. */
#define LINGER_LEVEL 2U

/* ---- level 3: version 0.3.0 */

/* The state stores its level, and has 32 tables. */
#define WIDE_STATE_LEVEL 3U
/* A publish can have a key, complete a job and cancel a time-out. */
#define STEP_LEVEL 3U
/* Streams keep messages for later readers. */
#define STREAM_LEVEL 3U
/* The life of time-outs and jobs is recorded. */
#define HISTORY_LEVEL 3U
/* Sinks receive connection events. */
#define PRESENCE_LEVEL 3U
/* A policy can have the keywords for job control, such as `prefetch`. */
#define SHARE_JOB_CONTROL_LEVEL 3U
/* A member's worker thread paces and times its jobs, and reports on them. */
#define GROUP_JOBS_LEVEL 3U
/* A job that may have crashed its consumer becomes a suspect. */
#define SUSPECTS_LEVEL 3U
/* A member that unsubscribes keeps its jobs until it has finished them. */
#define LEAVING_LEVEL 3U
/* A member that may not read a job is asked again later. */
#define REFUSAL_LAPSE_LEVEL 3U
/* A job knows when its delayed message was due. */
#define JOB_DUE_LEVEL 3U
/* A schedule that is set again keeps its next time and its count. */
#define RESCHEDULE_LEVEL 3U
/* An operator's request on a backlog gets a ticket for its result. */
#define REQUEST_TICKETS_LEVEL 3U
/* A message for a sink names its publisher. */
#define SINK_PUBLISHER_LEVEL 3U
/* Jobs that cannot run yet move to disk, so that others can pass. */
#define SIDE_LANES_LEVEL 3U
/* Work for many receivers is done in slices, with a budget for expiry. */
#define FANOUT_LEVEL 3U
/* The disk bound follows the sizes that the nodes measure and report. */
#define DISK_REPORTS_LEVEL 3U
/* A replay or a dead-letter topic waits for space at its destination. */
#define LETTER_FLOW_LEVEL 3U
/* Sessions and delayed messages have replicated owners. */
#define OWNERS_LEVEL 3U
/* The removal of a login cancels its schedules. */
#define REVOKE_LEVEL 3U
/* The nodes share the keys of TLS session tickets. */
#define TICKET_SYNC_LEVEL 3U

/* ---- level 4: version 0.4.0 */

/* The state has a second copy of its meta record. */
#define META_COPY_LEVEL 4U
/* A new cluster records its first level, which selects some defaults. */
#define FOUNDING_LEVEL 4U
/* `durable_queues` makes a $queue durable without a policy. */
#define SHARE_DEFAULTS_LEVEL 4U
/* A time-out waits for its durable group: at QoS 0, and if that is full. */
#define AWAITED_TIMERS_LEVEL 4U
/* Ended names are remembered; `once` and shared names exist. */
#define TIMEOUT_STATE_LEVEL 4U
/* A worker can extend, retry and fail its job with a request. */
#define JOB_REQUEST_LEVEL 4U
/* Keys of jobs are exact, and any number of them can be blocked. */
#define GROUP_KEYS_LEVEL 4U
/* A job on disk accepts a late answer. */
#define JOB_STUBS_LEVEL 4U
/* Round robin deals a burst of jobs in strict turn. */
#define JOB_BURST_LEVEL 4U
/* A job that keeps failing yields to the others. */
#define JOB_YIELD_LEVEL 4U
/* A dead letter can pass through several dead-letter topics. */
#define LETTER_CHAINS_LEVEL 4U
/* A deleted sink's messages become dead letters without their back-off. */
#define SINK_DELETION_LEVEL 4U
/* A new session avoids the packet ids of the one that it replaces. */
#define FRESH_PACKET_IDS_LEVEL 4U
/* A session's later messages skip the packet ids that are in use. */
#define PACKET_ID_SKIP_LEVEL 4U
/* Tenants and users get shares of the bounds. */
#define TENANT_LEVEL 4U
/* A message keeps its original id through retries and replays. */
#define IDENTITY_LEVEL 4U
/* A message to a reserved topic is kept in the list $misaddressed. */
#define MISADDRESSED_LEVEL 4U
/* Results and dead letters that no subscriber receives are kept. */
#define UNDELIVERED_LEVEL 4U
/* Every gap in a stream is reported, and a stream is not a subscriber. */
#define STREAM_GAPS_LEVEL 4U
/* The rows of delayed and retained messages are deleted in batches. */
#define REMOVALS_LEVEL 4U
/* The cluster's clock can be corrected and frozen. */
#define CLOCK_LEVEL 4U
/* The state records which definitions came from a configuration file. */
#define FILE_DEFINITIONS_LEVEL 4U
/* The routes that change definitions support a dry run. */
#define DRY_RUN_LEVEL 4U
/* The API has the role `monitor`. */
#define MONITOR_LEVEL 4U
/* A rotated API key keeps its previous secret for a time. */
#define ROTATION_LEVEL 4U

/* ---- level 5: version 0.5.0 */

/* The state has format 6, whose rows may have the fields of this level. */
#define STATE_FORMAT_6_LEVEL 5U
/* A queue waits a week for its workers, and can be deleted or moved. */
#define QUEUE_LIFE_LEVEL 5U
/* A bridge holds refused topics on disk, has dead letters, and can be retired.
 */
#define BRIDGE_LEVEL 5U
/* A first lost connection has no default back-off, and the default attempts
 * last nine minutes. */
#define RETRY_SPAN_LEVEL 5U
/* A new member at QoS 0 pauses after the first job of a backlog. */
#define SLOW_START_LEVEL 5U
/* A reused name keeps two settlements, and a cancelled cron schedule can be set
 * again with `once`. */
#define REUSED_NAMES_LEVEL 5U
/* The default of max_ended_names grows with the memory. */
#define NAMES_MEMORY_LEVEL 5U
/* Shares apply only while several logins hold something. */
#define LONE_LOGIN_LEVEL 5U
/* A declared group stays in the declared tenant of its first consumer. */
#define TENANT_GROUPS_LEVEL 5U
/* The error of a job keeps its lines, and may have JOB_TRACE_MAX bytes. */
#define JOB_TRACE_LEVEL 5U
/* No record stops a refill, and a dead letter at QoS 0 can be replayed. */
#define REFILL_ISOLATION_LEVEL 5U
/* The clocks may return to their time before any of the last steps. */
#define CLOCK_STEPS_LEVEL 5U
/* A group or member that stays due holds up no other in EXPIRE. */
#define TIMER_ISOLATION_LEVEL 5U
/* A session's waiting messages skip the packet ids that are in use too. */
#define RENUMBER_LEVEL 5U
/* A closed connection's report does not stop its session's next connection. */
#define STALE_UNSENT_LEVEL 5U
/* No group refuses a message after its routing has begun. */
#define ADMITTED_JOB_LEVEL 5U
/* An ordered group with prefetch=1 assigns one job of a key at a time. */
#define STRICT_PREFETCH_LEVEL 5U
/* A worker with a token keeps its jobs across a reconnect. */
#define JOB_CLAIMS_LEVEL 5U
/* A new subscription's retained messages do not wait in the state machine. */
#define RETAINED_ORDER_LEVEL 5U
/* The cluster stores the logins of API users. */
#define STORED_TOKENS_LEVEL 5U

/* ---- level 6: version 0.6.0 */

/* The state has format 7, whose rows may have the fields of this level. */
#define STATE_FORMAT_7_LEVEL 6U
/* The answer to a duplicate schedule has the state of its time-out. */
#define SCHEDULE_STATE_LEVEL 6U
/* A consumer can return a job that it has not started, without an attempt. */
#define JOB_RELEASE_LEVEL 6U
/* The automatic max_dedup_keys grows with the nodes' memory. */
#define DEDUP_MEMORY_LEVEL 6U
/* The policy `durable` makes a $share group behave as a $queue does. */
#define DURABLE_POLICY_LEVEL 6U
/* A queue without consumers grows while it is small, and one that has missed
 * jobs refuses no publisher. */
#define SMALL_QUEUE_LEVEL 6U
/* A declared group joins a tenant only within that tenant's topics. */
#define TENANT_TOPICS_LEVEL 6U
/* A declared group can be deleted or moved. */
#define UNDECLARE_LEVEL 6U
/* A bridge stores the incoming messages that a full queue refuses. */
#define BRIDGE_INCOMING_LEVEL 6U
/* A payment can be recognized by another text than its payload. */
#define COMPARED_PAYLOAD_LEVEL 6U

/* ---- level 7: version 0.7.0 */

/* The state has format 8, whose rows may have the fields of this level. */
#define STATE_FORMAT_8_LEVEL 7U
/* A deny rule with a group's prefix applies, if it is saved at this level. */
#define GROUP_RULES_LEVEL 7U
/* A key goes on when the job that held it up is dropped, or refused late. */
#define KEY_UNBLOCKS_LEVEL 7U
/* A claimed offer at QoS 0 times out also on a node that has not restarted. */
#define CLAIM_TIMER_LEVEL 7U
/* A late report does not requeue a job that a persistent session has begun. */
#define STALE_DOUBT_LEVEL 7U
/* A consumer can ask for its group's max_deliveries in each job. */
#define JOB_LIMIT_LEVEL 7U
/* A change of policy does not bring forward the end of a group with jobs. */
#define KEPT_END_LEVEL 7U
/* A group that drops at its limits does not make a bridge store a message. */
#define BRIDGE_OVERFLOW_LEVEL 7U
/* A stream reports the messages that it loses before its own limits. */
#define STREAM_EVICTION_LEVEL 7U
/* The automatic max_dedup_keys does not depend on that of max_ended_names. */
#define DEDUP_SETTING_LEVEL 7U
/* While the disks are full, time-outs wait as they do at max_queue_disk. */
#define FULL_DISKS_LEVEL 7U
/* A worker with a token keeps its client id while its jobs wait for it. */
#define ABSENT_CLIENT_ID_LEVEL 7U

/* ---- level 8: version 0.8.0 */

/* The state has format 9, whose rows may have the fields of this level. */
#define STATE_FORMAT_9_LEVEL 8U
/* All nodes pass replies to POST /request, whose messages have a deadline. */
#define REQUEST_LEVEL 8U
/* A dead letter keeps the time at which its job was due. */
#define LETTER_DUE_LEVEL 8U

/* ---- level 9: version 0.9.0 */

/* The state has format 10, whose rows may have the fields of this level. */
#define STATE_FORMAT_10_LEVEL 9U
/* A request that its own node reports as unmatched reaches no other node. */
#define UNMATCHED_REQUEST_LEVEL 9U
/* The history records the jobs of a step that settles a time-out. */
#define STEP_HISTORY_LEVEL 9U
/* The history names the API caller that moves a time-out, or cancels its id. */
#define HISTORY_CALLER_LEVEL 9U
/* Ended names have digests of 96 bits, and more of them fit by default. */
#define NAMES_ON_DISK_LEVEL 9U
/* A job that keeps being lost with its consumer's connection yields. */
#define LOSS_YIELD_LEVEL 9U
/* A stalled reservation is recalled once a later job has been finished. */
#define OVERTAKEN_RECALL_LEVEL 9U
/* A step can require that a job is unfinished, without finishing it. */
#define JOB_CONDITION_LEVEL 9U

/* ---- level 10: version 0.10.0 */

/* The state has format 11, whose rows may have the fields of this level. */
#define STATE_FORMAT_11_LEVEL 10U
/* A subscription records that a plugin or the API has made it. */
#define EXEMPT_SUBSCRIPTIONS_LEVEL 10U
/* A shared subscription at QoS 1 or 2 is a queue, whatever its prefix. */
#define SHARED_QUEUES_LEVEL 10U
/* By default, age ends no $queue that has jobs, and deletes no dead letter. */
#define NO_AGE_LIMIT_LEVEL 10U
/* Queues, sinks and streams store what the broker publishes at QoS 0. */
#define BROKER_JOBS_LEVEL 10U
/* A member at QoS 0 gets no stored job of a declared queue. */
#define QOS0_MEMBERS_LEVEL 10U
/* A job that is never acknowledged returns to its queue by default. */
#define DEFAULT_ACK_TIMEOUT_LEVEL 10U
/* The list $misaddressed keeps the refused messages of MQTT 3 clients. */
#define REFUSED_MESSAGES_LEVEL 10U
/* A repeated or stray request for a time-out is refused. */
#define TIMEOUT_GUARDS_LEVEL 10U
/* A job that names a result topic always answers there. */
#define JOB_ANSWERS_LEVEL 10U
/* A retained message can have an expiry that its queued copies do not share. */
#define RETAINED_EXPIRY_LEVEL 10U
/* A step's refusal names the limits on retained messages. */
#define RETAINED_REFUSAL_LEVEL 10U
/* Only a job's current attempt can report progress. */
#define CURRENT_ATTEMPT_LEVEL 10U
/* A low rate saves up no slots while its queue is idle. */
#define EVEN_RATE_LEVEL 10U
/* Suspects return to a consumer in growing groups. */
#define SUSPECT_GROUPS_LEVEL 10U
/* Deduplication keys last longer while there is room for them. */
#define DEDUP_WINDOW_LEVEL 10U
/* A backlog with its dead letters has a share of the disk, and no fixed size.
 * At that share, only a queue refuses publishers. */
#define DISK_SHARES_LEVEL 10U
/* A job set counts its jobs, and publishes a follow-up job. */
#define JOB_SETS_LEVEL 10U
/* The policy `latest_only` replaces a waiting job with a newer one. */
#define LATEST_ONLY_LEVEL 10U
/* The history records the id of a job. */
#define HISTORY_JOB_ID_LEVEL 10U
/* All nodes know the mesh's lag notices and probes. */
#define MESH_LAG_LEVEL 10U
/* A session records whether its user name was checked, and is then that user's.
 */
#define CHECKED_SESSIONS_LEVEL 10U
/* A tenant's queue admits no consumer of another tenant. */
#define TENANT_QUEUES_LEVEL 10U
/* A login can end with its rules, while its time-outs still fire. */
#define LOGIN_PURGE_LEVEL 10U
/* A queue's purge can keep the jobs that have arrived later. */
#define BOUNDED_DRAIN_LEVEL 10U

#endif
