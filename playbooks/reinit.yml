# Deletes a replica's data, and copies it again.
# This reinitializes a replica that is damaged or cannot follow, also if its
# Patroni is down. It is refused for the leader, and without a running leader.
# A former primary may have commits of its own, and needs consent in a script.
# To replace the machine too, see remove-node.yml.
#
# Interrupts: that replica's sessions
# Deletes: that replica's data, with its WAL and tablespaces
# Example: pgrun reinit.yml -e host=db3
# Manual: docs/hosts.md#reinitialize-a-replica
# Purpose: Recover, and change region

- name: reinit # title: rebuild the replica
  hosts: postgres
  roles: [{role: patroni, action: reinit}]

# A replica that fell too far behind has lost its slot too. The leader also predicts the copy here.
- name: invalidated slots # title: replace invalidated replication slots
  hosts: postgres
  roles: [{role: patroni, action: slots}]
