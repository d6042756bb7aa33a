# Restores the newest backup on the backup host, in a folder of its own, starts PostgreSQL there
# and checks every page, table and index. The cluster does not notice. A timer does this too.
- name: trial of the newest backup
  hosts: all
  roles: [{role: pgbackrest, action: try}]
