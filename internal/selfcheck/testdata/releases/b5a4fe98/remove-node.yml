# Takes a host out of its cluster: pgrun remove-node.yml -e host=db3
# The host may be missing from the inventory, or gone for ever. If it can be
# reached, its services are stopped for good; its data stays. A member that
# somebody invented in etcd is removed too, if no Patroni answers for it. A second
# run does nothing. Afterwards take the host out of the inventory and run site.yml.
# With -t etcd only its etcd goes, and PostgreSQL stays. Afterwards take the host out of
# the group etcd and run site.yml.
- name: may it leave etcd
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: removable}]

- name: may it leave Patroni
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: removable}]

- name: another leads
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: yield}]

- name: its Patroni and PostgreSQL
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: leave}]

- name: its key
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: forget}]

- name: its membership of etcd
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: remove}]

- name: its etcd
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: leave}]

- name: its way into etcd
  hosts: all # a balancer has one too
  tags: [pki]
  roles: [{role: pki, action: leave}]
