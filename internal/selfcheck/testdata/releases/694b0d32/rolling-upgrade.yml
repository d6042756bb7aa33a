# Upgrades to the newest minor versions, one host at a time, with the cluster
# in service. Nothing changes before every gate has passed on every host; a
# second run does nothing.
- name: gates
  hosts: all
  any_errors_fatal: true
  roles: [{action: ready}]

- name: download
  hosts: all
  any_errors_fatal: true
  roles: [{action: download}]

- name: upgrade
  hosts: all
  roles: [{action: upgrade}]

- name: close
  hosts: all
  any_errors_fatal: true
  roles: [{action: close}]
