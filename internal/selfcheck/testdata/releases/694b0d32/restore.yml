# Restores a cluster to an earlier point in time: pgrun restore.yml -e time=2026-11-21T14:05Z
# -e consent=NAME, where NAME is the cluster name. With --check it shows what would be lost.
# In place of time: latest=true, xid, lsn, name (a restore point) or set (a backup). With timeline,
# data that an earlier restore discarded can be recovered too.
# One host restores the data while the cluster still serves; then all members stop, the
# restored data replaces the old data, and the replicas clone it. The old data is
# moved aside, not deleted. To resume an interrupted run, repeat the command.
# restore-undo.yml aborts it as long as the data has not been replaced.
# On new hosts, run site.yml first, and then this with latest=true: it is refused while the former
# hosts still respond or archive.
- name: members that are down archive what they have
  hosts: postgres
  roles: [{role: pgbackrest, action: archive-stopped}]
- name: check that the cluster can be restored
  hosts: postgres # runs even if a host is unreachable, to explain what to do
  roles: [{role: pgbackrest, action: restorable, with: [time, latest, xid, lsn, name, set, timeline, host, keep, ignore]}]
- name: restore next to the current data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: prepare}]
- name: check that the members can stop
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: check-restored}]
- name: members stop
  hosts: postgres
  roles: [{role: pgbackrest, action: halt}]
- name: the recovery ends
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: end-recovery}]
- name: every member can serve the restored data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: check-restored}]
- name: start the leader on the restored data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: restore}]
- name: the others follow
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: follow}]
- name: all members have the restored data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: finish}]
- name: locales of the restored databases
  hosts: postgres
  roles: [{role: patroni, action: locales}]
- name: resume archiving
  hosts: all
  roles: [{role: pgbackrest, action: archive}]
- name: a backup of the restored data
  hosts: all
  roles: [{role: pgbackrest, action: begin-backup}] # a large backup continues after the run
- name: close the procedure
  hosts: postgres
  roles: [{role: pgbackrest, action: complete}]
