# Takes a host out of its cluster, even a lost one.
# If the host can be reached, its services are stopped for good. It may also be
# missing from the inventory. Afterwards take it out of the inventory, and run
# site.yml. To replace it, put the new host into its groups before that run. With
# -t etcd, only its etcd is removed; then take it out of the group etcd. A bogus
# member entry in etcd is removed too, if no Patroni responds for it. A backup
# host's backups do not move: see docs/backups.md#replace-the-backup-host.
#
# Interrupts: the host's sessions; if it is the leader, a switchover comes first
# Deletes: its membership of etcd and Patroni, and its keys for etcd; its data stays. A switchover empties
#   the tables in patroni.lose_unlogged
# Example: pgrun remove-node.yml -e host=db3
# Manual: docs/hosts.md#remove-a-host
# Purpose: Build and change

- name: check that it can leave etcd # title: check that the host can leave etcd
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: removable}]

- name: check the host's name, and that Patroni keeps etcd
  hosts: postgres
  tags: [etcd, patroni, pki]
  roles: [{role: patroni, action: check-removal}]

- name: check that it can leave Patroni # title: check that the host can leave Patroni
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: removable}]

- name: switch over to another member
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: yield}]

- name: its Patroni and PostgreSQL # title: stop the host's Patroni and PostgreSQL
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: leave}]

- name: remove its member key # title: remove the host's member key
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: forget}]

- name: let Patroni read the addresses of etcd
  hosts: postgres
  tags: [etcd]
  roles: [{role: patroni, action: reread-etcd}]

- name: its membership of etcd # title: remove the host from etcd's members
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: remove}]

- name: its etcd # title: stop the host's etcd
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: leave}]

- name: remove its access to etcd # title: remove the host's access to etcd
  hosts: all # a balancer has one too
  tags: [pki]
  roles: [{role: pki, action: leave}]
