# Rolls back to the old major version.
# First put the old cluster.postgres_version back into the inventory. The
# rollback replica becomes the leader, and the others copy it. An upgrade that
# was interrupted before the new version could start is aborted without a loss.
#
# Interrupts: all clients, until the old version runs
# Deletes: all writes since the upgrade, with the new version's data, and the rows of unlogged tables
# Example: pgrun major-upgrade-undo.yml --check
# Example: pgrun major-upgrade-undo.yml -e consent=orders
# Manual: docs/major-upgrade.md#rollback
# Purpose: Upgrade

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
