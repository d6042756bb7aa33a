# Resumes Patroni: it fails over again.
# It is refused while the leader is down, since a replica would take over at
# once.
#
# Interrupts: nothing
# Deletes: nothing; with force, the rows of unlogged tables, and commits that the new leader lacks
# Example: pgrun resume.yml
# Manual: docs/maintenance.md#pause-patroni
# Purpose: Maintain

- name: resume
  hosts: postgres
  roles: [{role: patroni, action: resume, with: [force]}]
