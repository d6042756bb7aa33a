# Makes pending restarts, one host at a time.
# The replicas come first, and the leader after a switchover. To continue an
# interrupted run with force, give since in its place.
#
# Interrupts: the sessions of each restarted host, and writes for the seconds of a switchover
# Deletes: the rows of the tables in patroni.lose_unlogged, in a switchover
# Example: pgrun restart.yml --check
# Example: pgrun restart.yml -t postgres -e force=true
# Manual: docs/maintenance.md#restarts
# Purpose: Maintain

- name: restarts # title: restart services
  hosts: all
  roles: [{action: restart, with: [force, since]}]
