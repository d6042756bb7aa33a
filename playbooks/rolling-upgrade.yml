# Upgrades to the newest minor versions, one host at a time, with the cluster
# in service. Only the package source changes before every gate has passed on
# every host; a second run does nothing.
- name: bundle
  hosts: all
  any_errors_fatal: true
  roles: [{action: read-bundle}]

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
