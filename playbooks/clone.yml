# Fills a cluster from the backups of another one.
# First describe the clone in the same inventory: put its hosts into the groups
# etcd and postgres, and into a group such as staging, whose variables give them
# their own cluster.name, CA and passwords. One host is enough. Build it with
# site.yml, and choose it with -l. It must be empty, or a clone already.
#
# The source's repository is only read. The default target is all that the source
# has archived, which can be minutes behind. Subscriptions and pg_cron's jobs are
# off in the clone, and only the inventory's passwords work. A refresh needs
# consent, also in a script. To resume an interrupted run, repeat the command.
#
# Interrupts: the clone's clients; nothing in the source
# Deletes: in a refresh, all of the clone's current data
# Example: pgrun site.yml -l staging -e versions_of=orders
# Example: pgrun clone.yml -l staging -e from=orders
# Example: pgrun clone.yml -l staging -e from=orders -e consent=staging
# Manual: docs/clones.md
# Purpose: Back up and restore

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
