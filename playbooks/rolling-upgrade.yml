# Installs newer minor versions, one host at a time.
# It upgrades PostgreSQL, Patroni, etcd and the cluster's other packages, with
# the cluster in service. Only the package source changes before every gate has
# passed on every host. A second run does nothing.
#
# Interrupts: the sessions of each upgraded host, and writes for the seconds of a switchover
# Deletes: the rows of the tables in patroni.lose_unlogged, in a switchover
# Example: pgrun rolling-upgrade.yml --check
# Example: pgrun rolling-upgrade.yml
# Manual: docs/maintenance.md#upgrade
# Purpose: Upgrade

- name: bundle # title: read the bundle's index
  hosts: all
  any_errors_fatal: true
  roles: [{action: read-bundle}]

- name: gates # title: check that the upgrade can begin
  hosts: all
  any_errors_fatal: true
  roles: [{action: ready}]

- name: download # title: download packages
  hosts: all
  any_errors_fatal: true
  roles: [{action: download}]

- name: upgrade # title: upgrade one host at a time
  hosts: all
  roles: [{action: upgrade}]

- name: close # title: finish the upgrade
  hosts: all
  any_errors_fatal: true
  roles: [{action: close}]
