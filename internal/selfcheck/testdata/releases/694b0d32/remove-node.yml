# Takes a host out of its cluster: pgrun remove-node.yml -e host=db3
# The host may be missing from the inventory, or permanently lost. If it can be
# reached, its services are stopped for good; its data stays. A bogus member
# entry in etcd is removed too, if no Patroni responds for it. A second
# run does nothing. Afterwards take the host out of the inventory and run site.yml.
# With -t etcd only its etcd is removed, and PostgreSQL stays. Afterwards take the host out of
# the group etcd and run site.yml.
- name: check that it can leave etcd
  hosts: etcd
  tags: [etcd]
  roles: [{role: etcd, action: removable}]

- name: check that it can leave Patroni
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: removable}]

- name: switch over to another member
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: yield}]

- name: its Patroni and PostgreSQL
  hosts: postgres
  tags: [patroni]
  roles: [{role: patroni, action: leave}]

- name: remove its member key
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

- name: remove its access to etcd
  hosts: all # a balancer has one too
  tags: [pki]
  roles: [{role: pki, action: leave}]
