# shellcheck shell=sh
# Sets the variables that avocet.conf uses. The pod with ordinal 0 is node 1.
AVOCET_NODE=$((${HOSTNAME##*-} + 1))
read -r voters _ </etc/avocet/size
AVOCET_ROLE=voter
[ "$AVOCET_NODE" -le "$voters" ] || AVOCET_ROLE=replica
export AVOCET_NODE AVOCET_ROLE
# Every site has the same pod names.
export AVOCET_UNIQUE_BRIDGE_IDS=true

in_maintenance() { grep -qxF "$HOSTNAME" /etc/avocet/maintenance; }
