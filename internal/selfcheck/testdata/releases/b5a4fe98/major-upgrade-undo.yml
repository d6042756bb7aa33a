# Returns to the replica that a major upgrade has kept on the old version. All that was written since the upgrade
# is lost. Write the old cluster.postgres_version again, see with --check what would be lost, and run
# pgrun major-upgrade-undo.yml -e consent=NAME, where NAME is the cluster's.
# An upgrade that was interrupted before the new version could start is given up, and nothing is lost.
- name: an interrupted upgrade returns to the old version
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
- name: the old version leads
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: pgbackrest, action: major-repoint}
    - {role: patroni, action: major-revive}
- name: the others copy it
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-recopy}]
- name: the archive goes on
  hosts: all
  any_errors_fatal: true
  roles: [{role: pgbackrest, action: major-stanza}]
- name: it is over
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: major-close}]
- import_playbook: site.yml
