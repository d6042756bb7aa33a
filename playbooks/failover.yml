# Promotes a replica without the leader's help.
# Use it when the leader holds the leader key but does not serve, as under heavy
# packet loss. With -e from, that host is not even contacted. The replica is
# promoted only once it is proved to have every acknowledged commit. For a
# healthy leader, switchover.yml is gentler.
#
# Interrupts: the leader's sessions, and writes for a few seconds
# Deletes: the rows of unlogged tables; with -e force=true, the commits that no replica has
# Example: pgrun failover.yml -e from=db1
# Example: pgrun failover.yml -e from=db1 -e to=db2
# Manual: docs/failover.md#fail-over-by-hand
# Purpose: Recover, and change region

- name: check which member is the leader
  hosts: postgres
  roles: [{role: patroni, action: failover-check, with: [from, to, force]}]

- name: promote a replica
  hosts: postgres
  roles: [{role: patroni, action: failover, with: [from, to, force]}]
