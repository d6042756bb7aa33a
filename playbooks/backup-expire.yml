# Deletes backups now, with the WAL that only they need: pgrun backup-expire.yml -e keep_full=2
# -e consent=NAME, where NAME is the cluster name, keeps the two newest full backups of each repository.
# In place of keep_full, set=LABEL deletes one backup. Those that depend on a deleted one go too.
# -e repository=backup1 (or s3) leaves the other repositories alone.
# With --check it shows which backups go, and which moments can no longer be restored.
# The last full backup of a repository is never deleted.
- name: check that the backups can go
  hosts: all
  roles: [{role: pgbackrest, action: expirable, with: [set, keep_full, repository]}]
- name: delete backups
  hosts: all
  roles: [{role: pgbackrest, action: expire, with: [set, keep_full, repository]}]
