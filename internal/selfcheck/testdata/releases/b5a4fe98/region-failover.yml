# Promotes a standby cluster whose source is lost: pgrun region-failover.yml -e to=NAME -e consent=NAME,
# where NAME is the standby's. What has not been replicated is lost; --check says since when.
# For one cluster at several sites, to names the site that is left, and consent the cluster.
# Hosts of the lost side need not be reached. A run that was interrupted is continued by the same command.
- name: the source takes no writes
  hosts: postgres
  roles: [{role: patroni, action: region-lost}]
- name: fencing
  hosts: postgres
  roles: [{role: patroni, action: region-fence}]
- name: etcd has a quorum
  hosts: etcd
  roles: [{role: etcd, action: region-refound}]
- name: promotion
  hosts: postgres
  roles:
    - {role: patroni, action: region-force}
    - {role: patroni, action: region-close}
- name: roles and slots
  hosts: postgres
  roles: [{role: patroni, action: region-settle}]
- name: backups go on
  hosts: all
  roles: [{role: pgbackrest, action: region-archive}]
