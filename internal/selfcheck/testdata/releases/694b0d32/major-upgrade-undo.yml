# Rolls back a major upgrade, using the rollback replica on the old version. All writes since the upgrade
# are lost. Restore the old cluster.postgres_version, see with --check what would be lost, and run
# pgrun major-upgrade-undo.yml -e consent=NAME, where NAME is the cluster name.
# An upgrade that was interrupted before the new version could start is aborted, and nothing is lost.
- name: roll back an interrupted upgrade
  hosts: postgres
  roles:
    - {role: patroni, action: major-return}
    - {role: patroni, action: major-rejoin}
    - {role: patroni, action: major-returned}
- name: what would be lost
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-undoable}]
- name: the new version stops
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: major-undo}
    - {role: patroni, action: major-halt}
- name: start the leader on the old version
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: pgbackrest, action: major-repoint}
    - {role: patroni, action: major-revive}
- name: the others clone it
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-recopy}]
- name: resume archiving
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: major-stanza}]
- name: close the procedure
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-close}]
- import_playbook: site.yml
