# Fills a cluster from the backups of another one.
# That cluster must be empty, or a clone already. One host is enough.
#
# To make one, put its hosts into the groups etcd and postgres of the same
# inventory, and into a new group such as staging. In that group's vars, set
# cluster.name, and give pki and patroni a CA and passwords of their own: the
# first example writes these into a directory. Then build it with site.yml.
#
# The source's repository is only read. The default target is all that the source
# has archived, which can be minutes behind. Subscriptions and pg_cron's jobs are
# off in the clone, foreign servers are cut off, and only the inventory's
# passwords work. A refresh needs consent, also in a script. To resume a run,
# repeat the command.
#
# Interrupts: the clone's clients; nothing in the source
# Deletes: in a refresh, all of the clone's current data
# Example: mkdir staging && pgrun init staging/unused.yml < /dev/null
# Example: pgrun site.yml -l staging -e versions_of=orders
# Example: pgrun clone.yml -l staging -e from=orders
# Manual: docs/clones.md
# Purpose: Back up and restore

- name: the cluster is empty or a clone # title: check that the cluster is empty or a clone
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

- name: every member can serve the copy # title: check that every member can serve the copy
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-inspect}]

- name: open the procedure # title: record that the procedure has begun
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-begin}]

- name: members stop # title: stop the members
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-halt}]

- name: start the leader on the copy
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-replace}]

- name: the clone's repositories accept it # title: prepare the clone's backup repositories
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: clone-stanza}]

- name: the others follow # title: rebuild the replicas
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-follow}]

- name: all members have the copy # title: check that all members have the copy
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-finish}]

- name: delete the old data
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-clean}]

- name: locales of the copied databases # title: install the locales of the copied databases
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: locales}]

- name: the clone's roles and passwords # title: apply the clone's roles and passwords
  hosts: postgres
  any_errors_fatal: true
  roles: [patroni, {role: patroni, action: complete}] # which also wakes the archiver

- name: a backup of the clone # title: back up the clone
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: archive}]

- name: close the procedure # title: record that the procedure is complete
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: clone-close}]
