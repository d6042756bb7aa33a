# Brings every host to the state that the inventory describes.
# Groups that an inventory does not have are passed over.
- name: preflight, system, packages
  hosts: all
  tags: [base]
  roles:
    - preflight
    - cluster
    - os
    - apt_repo

- name: etcd
  hosts: etcd
  tags: [etcd]
  roles: [etcd]

- name: etcd, members to replace
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: replace}]

- name: etcd, restarts that are due
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: restart}]

- name: PostgreSQL
  hosts: postgres
  tags: [postgres]
  roles:
    - postgres
    - patroni

- name: PostgreSQL, restarts that are due
  hosts: postgres
  tags: [postgres]
  roles: [{role: patroni, action: restart}]

- name: balancers
  hosts: balancers
  tags: [balancers]
  roles: [haproxy]

- name: balancers, restarts that are due
  hosts: balancers
  tags: [balancers]
  roles: [{role: haproxy, action: restart}]
