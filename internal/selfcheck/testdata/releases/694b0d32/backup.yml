# Takes a backup now: pgrun backup.yml -e type=full. Without a type it is incr, which is what
# has changed since the last backup. Timers on the backup host take backups by themselves.
# The run waits until the backup is complete, and fails if that fails. After ^C the backup continues.
- name: backup
  hosts: all
  roles: [{role: pgbackrest, action: backup, with: [type]}]
