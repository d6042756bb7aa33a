# Makes another member the leader.
# It first waits for that member's replay, the archiver and a running backup, and
# is refused while a long transaction is open. Clients of PgBouncer on the
# balancers wait through the switchover. The run also resumes clients that an
# interrupted run left waiting.
#
# Interrupts: the leader's sessions, and writes for a few seconds; with reindex, the clients of a database while its
#   indexes on text are rebuilt
# Deletes: the rows of the tables in patroni.lose_unlogged
# Example: pgrun switchover.yml -e to=db2
# Manual: docs/maintenance.md#switch-over
# Purpose: Maintain

# This play brings the balancers into the run, whose poolers hold the clients.
- name: clients that still wait # title: release clients that still wait
  hosts: all
  roles: [{action: release}]

- name: switchover # title: switch over to another member
  hosts: postgres
  roles: [{role: patroni, action: switchover, with: [to, force, reindex]}]
