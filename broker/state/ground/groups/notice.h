/* What a group tells the node of a member, apart from its jobs. */
#ifndef BROKER_STATE_GROUND_GROUPS_NOTICE_H
#define BROKER_STATE_GROUND_GROUPS_NOTICE_H

/* See EXCHANGE_JOB_RECALL and the two kinds after it. */
enum group_notice {
    GROUP_NOTICE_RECALL,
    GROUP_NOTICE_POLICY,
    GROUP_NOTICE_LEFT,
};

#endif
