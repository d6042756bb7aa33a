# Starts a cluster that stop.yml has stopped, with the same leader. Hosts that cannot be reached
# stay stopped: run it again when they are back.
# If the former leader is lost, -e force=true lets Patroni choose another.
- name: check the hosts
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: start-check, with: [force]}]
- name: start etcd and the repositories
  hosts: all
  any_errors_fatal: true
  roles: [{role: cluster, action: start-begin}]
- name: start the leader
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: start-leader}]
- name: start the replicas
  hosts: postgres
  roles: [{role: patroni, action: start-members}]
- name: start poolers and balancers
  hosts: all
  roles: [{role: cluster, action: start-services}]
- name: start timers and monitoring
  hosts: all
  roles: [{role: cluster, action: start-close}]
- name: a client can write
  hosts: postgres
  roles: [{role: patroni, action: prove}]
