# Fills a cluster from the backups of another one: pgrun clone.yml -e from=NAME -l HOSTS
# NAME's repository is only read. The cluster must be running (site.yml), and be empty or a clone.
# To refresh a clone, add -e consent=CLONE, where CLONE is its name: its current data is deleted.
# The default target is all that NAME has archived; or give time, xid, lsn, name or set.
# Subscriptions and pg_cron's jobs are off in the clone, and only the inventory's passwords work.
# To resume an interrupted run, repeat the command.
- name: the cluster is empty or a clone
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-check, with: [time, latest, xid, lsn, name, set, timeline, ignore, consent]}]

- name: choose a backup of the source
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-plan}]

- name: copy next to the current data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-prepare}]

- name: every member can serve the copy
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-inspect}]

- name: open the procedure
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-begin}]

- name: members stop
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-halt}]

- name: start the leader on the copy
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-replace}]

- name: the clone's repositories accept it
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: clone-stanza}]

- name: the others follow
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-follow}]

- name: all members have the copy
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-finish}]

- name: delete the old data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-clean}]

- name: locales of the copied databases
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: locales}]

- name: the clone's roles and passwords
  hosts: postgres
  any_errors_fatal: true
  roles: [patroni, {role: patroni, action: complete}] # which also wakes the archiver

- name: a backup of the clone
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: archive}]

- name: close the procedure
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-close}]
