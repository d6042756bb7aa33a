# Kills a service, and measures the impact on clients.
# A host of the cluster writes meanwhile, and all acknowledged writes must
# survive. The killed service starts again by itself. With kill=host, the leader's
# host also goes silent, as after a power failure. pgrun drill does the same.
#
# Interrupts: what a crash would: for the leader, all writes until a replica has taken over
# Deletes: if the leader is killed, the rows of the tables in patroni.lose_unlogged, and the last commits
#   unless they are synchronous
# Example: pgrun drill.yml -e kill=leader --check
# Example: pgrun drill.yml -e kill=host
# Manual: docs/maintenance.md#test-a-failover
# Purpose: Maintain

- name: check the cluster's health
  hosts: all
  any_errors_fatal: true
  roles: [{action: healthy}]

- name: a table to write to # title: create a table for test writes
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: open-drill}]

- name: drill # title: run the drill
  hosts: postgres
  roles: [{role: patroni, action: drill}]

- name: wait until the cluster is healthy
  hosts: all
  roles: [{action: recovered}]

- name: check the RTO and the rows
  hosts: postgres
  roles: [{role: patroni, action: close-drill}]
