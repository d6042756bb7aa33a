# Restores the cluster to a point in time (PITR).
# Give one target: time, latest, xid, lsn or name; or only set. pgrun status
# shows since when the cluster can be restored. For single tables, use
# restore-copy.yml.
#
# The members restore beside their data while the cluster still serves. Then they
# stop, and the restored data replaces the old data. Roles keep their present
# passwords and attributes. Afterwards run site.yml. To resume an
# interrupted run, repeat the command. restore-undo.yml aborts it, as long as the
# data has not been replaced. The copy and the replay need no controller.
#
# On new hosts, run site.yml first, and then this with latest=true. That is
# refused while the former hosts still respond or archive.
#
# Interrupts: all clients, from the members' stop until the leader runs on the restored data; in strict
#   synchronous mode, until a replica runs on it too
# Deletes: all writes after the target, in all databases. The old data is moved aside on each host, and stays
#   until you delete it; keep=leader deletes that of the replicas
# Example: pgrun restore.yml -e time=2026-11-21T14:05Z --check
# Example: pgrun restore.yml -e time=2026-11-21T14:05Z
# Example: pgrun restore.yml -e "time='2026-11-21 15:05:00+01'"
# Manual: docs/restores.md#point-in-time-recovery
# Purpose: Back up and restore

- name: members that are down archive what they have # title: archive the WAL of members that are down
  hosts: postgres
  roles: [{role: pgbackrest, action: archive-stopped}]
- name: check that the cluster can be restored
  hosts: postgres # runs even if a host is unreachable, to explain what to do
  roles: [{role: pgbackrest, action: restorable, with: [time, latest, xid, lsn, name, set, timeline, host, keep, replicas, roles, ignore]}]
- name: restore next to the current data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: prepare}]
- name: check that the members can stop
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: check-restored}]
- name: members stop # title: stop the members
  hosts: postgres
  roles: [{role: pgbackrest, action: halt}]
- name: the recovery ends # title: end the recovery
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: end-recovery}]
- name: every member can serve the restored data # title: check that every member can serve the restored data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: check-restored}]
- name: start the leader on the restored data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: restore}]
- name: the others follow # title: rebuild the replicas
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: follow}]
- name: all members have the restored data # title: finish the restore on all members
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: finish}]
- name: locales of the restored databases # title: install the locales of the restored databases
  hosts: postgres
  roles: [{role: patroni, action: locales}]
- name: resume archiving
  hosts: all
  roles: [{role: pgbackrest, action: archive}]
- name: a backup of the restored data # title: back up the restored data
  hosts: all
  roles: [{role: pgbackrest, action: begin-backup}] # a large backup continues after the run
- name: close the procedure # title: record that the procedure is complete
  hosts: postgres
  roles: [{role: pgbackrest, action: complete}]
