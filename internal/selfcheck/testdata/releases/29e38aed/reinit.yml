# Deletes a replica's data, and copies it again.
# This reinitializes a replica that is damaged or cannot follow. It is refused
# for the leader. To replace the machine too, see remove-node.yml.
#
# Interrupts: that replica's sessions
# Deletes: that replica's data
# Example: pgrun reinit.yml -e host=db3
# Manual: docs/hosts.md#reinitialize-a-replica
# Purpose: Recover, and change region

- name: reinit
  hosts: postgres
  roles: [{role: patroni, action: reinit}]
