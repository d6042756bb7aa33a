# Removes a cluster's services, data, keys and state: pgrun destroy.yml -e consent=NAME, where NAME
# is the cluster name. With --check it only lists them. To resume an interrupted run, repeat the command.
# The backups are kept, unless -e backups=delete is given.
# It is refused while clients are connected; -e force=true disconnects them.
- name: check the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-check, with: [force]}]
- name: check for sessions
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: destroy-check}]
- name: check the repositories
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: destroy-check}]
- name: list what is removed
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-begin, with: [backups]}]
- name: stop timers and monitoring
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-schedule}]
- name: stop Patroni and PostgreSQL
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: destroy-members}]
- name: stop the other services
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-services}]
- name: backups
  hosts: all
  serial: 1 # several hosts reach the same bucket or directory
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: destroy-backups}]
- name: delete data, keys and state
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-files}]
- name: release the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: destroy-close}]
