# Upgrades to the newest minor versions, one host at a time, with the cluster
# in service. Nothing changes before every gate has passed on every host; a
# second run does nothing.
- name: gates, every host
  hosts: all
  any_errors_fatal: true
  roles: [{role: preflight, action: upgradable}]

- name: gates, etcd
  hosts: etcd
  any_errors_fatal: true
  roles: [{role: etcd, action: ready}]

- name: gates, PostgreSQL
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: ready}]

- name: gates, balancers
  hosts: balancers
  any_errors_fatal: true
  roles: [{role: haproxy, action: ready}]

- name: download, etcd
  hosts: etcd
  any_errors_fatal: true
  roles: [{role: etcd, action: download}]

- name: download, PostgreSQL
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: download}]

- name: download, balancers
  hosts: balancers
  any_errors_fatal: true
  roles: [{role: haproxy, action: download}]

- name: upgrade, etcd
  hosts: etcd
  roles: [{role: etcd, action: upgrade}]

- name: upgrade, PostgreSQL
  hosts: postgres
  roles: [{role: patroni, action: upgrade}]

- name: upgrade, balancers
  hosts: balancers
  roles: [{role: haproxy, action: upgrade}]

- name: close
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: close}]
