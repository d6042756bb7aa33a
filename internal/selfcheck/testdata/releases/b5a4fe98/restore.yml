# Brings a cluster back to an earlier moment: pgrun restore.yml -e time=2026-11-21T14:05Z
# -e consent=NAME, where NAME is the cluster's. With --check it shows what would be lost.
# In place of time: latest=true, xid, lsn, name (a restore point) or set (a backup). What was
# written before an earlier restore, and is gone since, can be reached too (timeline).
# One host restores the data while the cluster still serves; then all members stop, the
# restored data takes the place of the former, and the replicas copy it. The former data is
# moved aside, not deleted. A run that was interrupted is continued by the same command, and
# restore-undo.yml gives it up as long as the data has not been replaced.
# On new hosts, run site.yml first, and then this with latest=true.
- name: members that are down archive what they have
  hosts: postgres
  roles: [{role: pgbackrest, action: archive-stopped}]
- name: may the cluster be restored
  hosts: postgres # also without one that cannot be reached, to say what to do then
  roles: [{role: pgbackrest, action: restorable, with: [time, latest, xid, lsn, name, set, timeline, host, keep]}]
- name: the data of that moment, beside the present
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: prepare}]
- name: members stop
  hosts: postgres
  roles: [{role: pgbackrest, action: halt}]
- name: the restored data leads
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: restore}]
- name: the others follow
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: follow}]
- name: all have it
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: finish}]
- name: locales of the restored databases
  hosts: postgres
  roles: [{role: patroni, action: locales}]
- name: the archive goes on
  hosts: all
  roles: [{role: pgbackrest, action: archive}]
- name: a backup of the restored data
  hosts: all
  roles: [{role: pgbackrest, action: begin-backup}] # that of a big database goes on after the run
- name: it is over
  hosts: postgres
  roles: [{role: pgbackrest, action: complete}]
