# Promotes a standby cluster and makes its source the standby, without losing data:
# pgrun region-switchover.yml -e to=NAME, where NAME is the standby cluster. A source that pgrun does not
# manage must be stopped first, and -e checkpoint= is its latest checkpoint location from pg_controldata.
# If data would be lost, such as the rows of unlogged tables, it also needs -e consent=NAME.
# To resume an interrupted run, repeat the command.
- name: check the health of both clusters
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-switchable, with: [checkpoint]}]
- name: the switchover begins
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-prepare}]
- name: the source stops
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-demote}]
- name: the standby is promoted
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: region-promote}]
- name: route clients to the new primary
  hosts: balancers
  roles: [{role: haproxy, action: region-route}]
- name: the former source follows
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-follow}
    - {role: patroni, action: region-close}
# pgrun's own roles, slots, and a backup of the promoted cluster.
- import_playbook: site.yml
- name: verify the promotion
  hosts: postgres
  roles: [{role: patroni, action: region-verify}]
