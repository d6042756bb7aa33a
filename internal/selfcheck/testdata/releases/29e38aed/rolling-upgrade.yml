# Installs newer minor versions, one host at a time.
# It upgrades PostgreSQL, Patroni, etcd and the cluster's other packages, with
# the cluster in service. Only the package source changes before every gate has
# passed on every host. A second run does nothing.
#
# Interrupts: the sessions of each upgraded host, and writes for the seconds of a switchover
# Deletes: the rows of unlogged tables, in a switchover
# Example: pgrun rolling-upgrade.yml --check
# Example: pgrun rolling-upgrade.yml
# Manual: docs/maintenance.md#upgrade
# Purpose: Upgrade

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
