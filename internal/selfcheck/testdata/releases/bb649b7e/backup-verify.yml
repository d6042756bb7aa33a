# Restores the newest backup as a test, and checks it.
# It restores into a separate directory on the backup host, starts PostgreSQL
# there, and checks every page, table and index. A timer also runs this test.
# After ^C the test continues, and the same command joins it.
#
# Interrupts: nothing
# Deletes: nothing
# Example: pgrun backup-verify.yml
# Manual: docs/backups.md#restore-tests
# Purpose: Back up and restore

- name: restore test of the newest backup
  hosts: all
  roles: [{role: pgbackrest, action: try}]
