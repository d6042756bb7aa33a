# Resumes Patroni: it fails over again.
# It is refused while the leader is down, since a replica would take over at
# once.
#
# Interrupts: nothing
# Deletes: nothing
# Example: pgrun resume.yml
# Manual: docs/maintenance.md#pause-patroni
# Purpose: Maintain

- name: resume
  hosts: postgres
  roles: [{role: patroni, action: resume, with: [force]}]
