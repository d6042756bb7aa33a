# Takes a host out of its cluster, even a lost one.
# If the host can be reached, it hands its work over, and its services are
# stopped for good. It may also be missing from the inventory. Afterwards take
# it out of the inventory, and run site.yml. To replace a host, first add its
# successor with site.yml. With -t etcd, only its etcd is removed; then take it
# out of the group etcd. A bogus member entry in etcd is removed too, if no
# Patroni responds for it. A backup host's backups do not move: see
# docs/backups.md#replace-the-backup-host.
#
# Interrupts: the host's sessions; a leader switches over first, and a balancer hands over its virtual IPs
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
  roles: [{role: patroni, action: check-name}, {role: patroni, action: check-removal}]

- name: check that it can leave Patroni # title: check that the host can leave Patroni
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: removable}]

# The plays without tags are for a host that leaves altogether.
- name: check that other hosts can do its work
  hosts: all
  roles: [{role: cluster, action: removable}]

- name: check that Pacemaker keeps its quorum
  hosts: balancers
  roles: [{role: pacemaker, action: removable}]

- name: drain the balancer # title: take the balancer out of service
  hosts: balancers
  roles: [{role: cluster, action: drain}]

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

- name: its other services # title: stop the host's other services
  hosts: all
  roles: [{role: cluster, action: retire}]

- name: remove its access to etcd # title: remove the host's access to etcd
  hosts: all # a balancer has one too
  tags: [pki]
  roles: [{role: pki, action: leave}]
