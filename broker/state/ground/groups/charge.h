/* Charges a group to its holders. Its memory and its place among the readers
 * count for the user who created it. So does its backlog, unless it names a
 * tenant, or it is declared and not within the topics of that user's tenant.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_CHARGE_H
#define BROKER_STATE_GROUND_GROUPS_CHARGE_H

#include "broker/state/ground/store/holdings.h"

/* Estimated memory of a group, and the copies of its name and filter. */
#define GROUP_PRICE_BYTES 2000U
#define GROUP_NAME_COPIES 4U

struct group;
struct groups;

struct group_charge {
    struct holder *creator; /* a reference; stored from feature level 4 on */
    struct holder *holder;  /* of its lanes; a reference */
    /* The latest consumer, unless that would replace one for which
     * group_is_in_topics_of() holds with one for which it does not. A
     * reference; stored from TENANT_TOPICS_LEVEL on. */
    struct holder *consumer;
    bool counted;
    bool has_other_tenant; /* one has joined besides the creator's; stored */
    bool standalone;       /* see groups_mark_standalone(); stored */
    bool keeps_tenant;     /* see groups_keep_tenants(); stored */
};

/* The user has joined through the log. The first one becomes the creator. Does
 * nothing below feature level 4. */
void group_note_consumer(struct group *g, struct holder_id user);
/* Call when the level reaches TENANT_GROUPS_LEVEL. A group that has been a
 * tenant of its own remains one while it is declared, because its backlog may
 * exceed the limits of its creator's tenant. */
void groups_mark_standalone(struct groups *gs);
/* Call when the level reaches TENANT_TOPICS_LEVEL. A group that has joined its
 * creator's tenant stays there while it is declared, whatever the topics are.
 */
void groups_keep_tenants(struct groups *gs);
/* Is its filter within the topics of this login's declared tenant? */
bool group_is_in_topics_of(const struct group *g,
                           const struct holder *login /* or NULL */);
/* Call after holdings_regroup(). Linear in the groups. */
void groups_review_tenants(struct groups *gs);
/* Does its creator pay for a backlog that another tenant has consumed? A purge
 * then keeps the group and its dead letters. False for NULL. */
bool group_serves_other_tenant(const struct group *g);

/* Private to the groups: after each change of the policy, and at the end. */
void group_charge_review(struct group *g);
void group_charge_close(struct group *g);

#endif
