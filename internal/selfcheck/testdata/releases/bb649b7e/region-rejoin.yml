# Makes a former source the standby cluster.
# It reinitializes the cluster from the one that accepts writes. Use it for a
# source that is back after a failover, or for a standby cluster that can no
# longer follow.
#
# Interrupts: all clients of the cluster that rejoins
# Deletes: commits that only this cluster has. Its old data is moved aside, and stays until you delete it
# Example: pgrun region-rejoin.yml
# Manual: docs/regions.md#the-former-source-rejoins
# Purpose: Recover, and change region

- name: check that the other cluster is the primary
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-rejoinable, with: [ignore]}
- name: the data is set aside
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-begin}
    - {role: patroni, action: region-halt}
    - {role: patroni, action: region-set-aside}
    - {role: patroni, action: region-reseed}
    - {role: patroni, action: region-close}
- import_playbook: site.yml
