# Upgrades PostgreSQL to the major version that cluster.postgres_version was raised to:
# pgrun major-upgrade.yml -e consent=NAME, where NAME is the cluster name.
# -e rehearse=true only does a test run, while clients write. Until the new version accepts writes, any failure
# rolls back to the old one. With three or more members, a rollback replica then stays on the old version:
# -e finish=true upgrades it and removes the old data, and major-upgrade-undo.yml rolls back to it.
# To resume an interrupted run, repeat the command.
- name: roll back an interrupted upgrade
  hosts: postgres
  roles:
    - {role: patroni, action: major-return}
    - {role: patroni, action: major-rejoin}
    - {role: patroni, action: major-returned}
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
