# Makes the survivors serve after most hosts are lost.
# Make sure that the lost hosts are off for good. They may be unreachable, or
# missing from the inventory. The run is refused while one of them responds to a
# survivor. Afterwards remove or replace them, and run site.yml. To resume an
# interrupted run, repeat the command.
#
# Interrupts: etcd, and the sessions of a replica that is promoted
# Deletes: commits that only the lost hosts had, even acknowledged ones; --check shows since when
# Example: pgrun recover-quorum.yml --check
# Example: pgrun recover-quorum.yml -e consent=orders
# Manual: docs/lost-quorum.md#make-the-survivors-serve
# Purpose: Recover, and change region

- name: check that the missing members are gone
  hosts: all
  any_errors_fatal: true
  roles: [{action: quorum-check}]
- name: what may be lost
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: quorum-plan}]
- name: etcd has a quorum
  hosts: etcd
  any_errors_fatal: true
  roles:
    - {role: etcd, action: quorum-force}
    - {role: etcd, action: quorum-set-aside}
- name: a survivor is the leader
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: quorum-start}
    - {role: patroni, action: quorum-promote}
    - {role: patroni, action: quorum-serve}
- name: the other survivors rejoin etcd
  hosts: etcd
  roles: [{role: etcd, action: quorum-rejoin}]
- name: members that are left to site.yml
  hosts: all
  roles: [{action: quorum-close}]
