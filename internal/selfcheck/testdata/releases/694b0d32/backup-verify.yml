# Restores the newest backup on the backup host, in a separate directory, starts PostgreSQL there
# and checks every page, table and index. The cluster is not affected. A timer also runs this restore test.
- name: restore test of the newest backup
  hosts: all
  roles: [{role: pgbackrest, action: try}]
