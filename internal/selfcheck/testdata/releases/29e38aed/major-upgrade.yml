# Upgrades PostgreSQL to a new major version.
# First raise cluster.postgres_version in the inventory, and rehearse. Until the
# new version accepts writes, any failure rolls back to the old one. With three
# or more members, a rollback replica then stays on the old version: finish
# upgrades it, and major-upgrade-undo.yml rolls back to it. To resume an
# interrupted run, repeat the command.
#
# Interrupts: all sessions and writes, while pg_upgrade runs; a rehearsal interrupts nothing
# Deletes: with finish, or with fewer than three members, the old version's data: then there is no rollback
# Example: pgrun major-upgrade.yml -e rehearse=true
# Example: pgrun major-upgrade.yml -e consent=orders
# Example: pgrun major-upgrade.yml -e finish=true -e consent=orders
# Manual: docs/major-upgrade.md
# Purpose: Upgrade

- name: roll back an interrupted upgrade
  hosts: postgres
  roles:
    - {role: patroni, action: major-return}
    - {role: patroni, action: major-rejoin}
    - {role: patroni, action: major-returned}
- name: bundle
  hosts: all
  roles: [{action: read-bundle}]
- name: psql of the new version
  hosts: all
  roles: [{action: major-client}]
- name: rehearsal
  hosts: postgres
  roles: [{role: patroni, action: major-rehearse, with: [rehearse, finish]}]
- name: the upgrade begins
  hosts: postgres
  roles:
    - {role: patroni, action: major-begin}
    - {role: patroni, action: major-detach}
- name: members stop at one checkpoint
  hosts: postgres
  roles: [{role: patroni, action: major-stop}]
- name: pg_upgrade
  hosts: postgres
  roles:
    - {role: patroni, action: major-convert}
    - {role: patroni, action: major-link}
- name: start the leader on the new version
  hosts: postgres
  roles:
    - {role: pgbackrest, action: major-repoint}
    - {role: patroni, action: major-lead}
- name: roll back after a failure
  hosts: postgres
  roles:
    - {role: patroni, action: major-return}
    - {role: patroni, action: major-rejoin}
    - {role: patroni, action: major-returned}
- name: replicas follow
  hosts: postgres
  roles: [{role: patroni, action: major-follow}]
# This runs even if a replica has failed.
- name: resume archiving
  hosts: all
  roles: [{role: pgbackrest, action: major-stanza}]
- name: record the upgrade as complete
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-serve}]
# Only the procedure state shows that the stanza belongs to this cluster, so it is kept if a backup host has failed.
- name: all repositories have the new version
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: major-stanza}]
- name: extensions and statistics
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-analyze}]
- name: the old data is removed
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: major-finish}
    - {role: patroni, action: major-clean}
    - {role: patroni, action: major-close}
# Settings, slots, monitoring and the first full backup.
- import_playbook: site.yml
- name: warnings of an interrupted run
  hosts: postgres
  roles: [{role: patroni, action: major-advise}]
