# Has a standby cluster take the writes, and its source become the standby, with no row lost:
# pgrun region-switchover.yml -e to=NAME, where NAME is the standby's. A source that pgrun does not
# manage must be stopped first, and -e checkpoint= is where its pg_controldata says that it ends.
# A run that was interrupted is continued by the same command.
- name: both sides are well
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
- name: the former source follows
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-follow}
    - {role: patroni, action: region-close}
# pgrun's own roles, slots, and a backup of the new side.
- import_playbook: site.yml
