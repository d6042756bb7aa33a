# Stops a cluster without a failover, and with all WAL archived. It stays stopped, also after
# reboots, until start.yml. To resume an interrupted run, repeat the command.
# -e force=true interrupts a running backup, and accepts WAL that cannot be archived.
- name: check the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: stop-check, with: [force]}]
- name: check the leader and its archive
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-check}]
- name: stop timers and monitoring
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: stop-begin}]
- name: pause Patroni
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-pause}]
- name: stop the leader
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-leader}]
- name: stop the replicas
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: stop-members}]
- name: stop the other services
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: stop-services}]
