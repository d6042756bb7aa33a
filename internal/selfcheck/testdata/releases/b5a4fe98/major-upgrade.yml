# Upgrades PostgreSQL to the major version that cluster.postgres_version was raised to:
# pgrun major-upgrade.yml -e consent=NAME, where NAME is the cluster's.
# -e rehearse=true only tries it out, while clients write. Until the new version takes writes, any failure
# returns to the old one. With three or more members, one replica then stays on the old version:
# -e finish=true upgrades it and removes the old data, and major-upgrade-undo.yml returns to it.
# A run that was interrupted is continued by the same command.
- name: an interrupted upgrade returns to the old version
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
- name: the new version leads
  hosts: postgres
  roles:
    - {role: pgbackrest, action: major-repoint}
    - {role: patroni, action: major-lead}
- name: after a failure, the old version returns
  hosts: postgres
  roles:
    - {role: patroni, action: major-return}
    - {role: patroni, action: major-rejoin}
    - {role: patroni, action: major-returned}
- name: replicas follow
  hosts: postgres
  roles: [{role: patroni, action: major-follow}]
# Also without a replica that has failed.
- name: the archive goes on
  hosts: all
  roles: [{role: pgbackrest, action: major-stanza}]
- name: the new version serves
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-serve}]
# Only the journal tells that the stanza is of this cluster, so it stays open for a backup host that has failed.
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
