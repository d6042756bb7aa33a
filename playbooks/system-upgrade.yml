# Installs the system's updates, one host at a time.
# It reboots a host that needs it, with the cluster in service. The cluster's own
# packages are left to rolling-upgrade.yml. -t download only refreshes apt's
# lists, and downloads the updates. -e release upgrades to the next release of
# Debian, once apt's sources name it.
#
# Interrupts: the sessions of each rebooted host, and writes for the seconds of a switchover; with outage, all
#   clients until the host is back; with reindex, the clients of a database while its indexes on text are rebuilt
# Deletes: the rows of the tables in patroni.lose_unlogged, in a switchover
# Example: pgrun system-upgrade.yml -t download
# Example: pgrun system-upgrade.yml
# Example: pgrun system-upgrade.yml -e release=13 --check
# Manual: docs/system-upgrade.md
# Purpose: Upgrade

- name: an unfinished run # title: finish an interrupted run
  hosts: all
  tags: [always]
  any_errors_fatal: true
  roles: [{role: os, action: rebooted}]

- name: gates # title: check the cluster's health
  hosts: all
  tags: [always]
  any_errors_fatal: true
  roles: [{action: healthy}]

- name: download # title: download packages
  hosts: all
  tags: [download]
  any_errors_fatal: true
  roles: [{role: preflight, action: ready}, {role: os, action: download-updates, with: [release]}]

- name: check the indexes on text
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: check-rebuild, with: [release, reindex]}]

- name: update # title: update one host at a time
  hosts: all
  roles: [{role: os, action: update, with: [outage, release, reindex]}]

- name: close # title: finish the reboots
  hosts: all
  roles: [{role: os, action: close-reboots}]
