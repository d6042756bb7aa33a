# Makes the survivors serve after most hosts are lost for good: pgrun recover-quorum.yml -e consent=CLUSTER
# Commits that only the lost hosts had are lost; --check shows since when. The lost hosts may be unreachable,
# or missing from the inventory. The run is refused while one of them responds to a survivor.
# To resume an interrupted run, repeat the command. Afterwards remove or replace the lost hosts, and run site.yml.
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
