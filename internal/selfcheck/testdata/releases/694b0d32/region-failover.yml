# Promotes a standby cluster whose source is lost: pgrun region-failover.yml -e to=NAME -e consent=NAME,
# where NAME names the standby cluster. Unreplicated writes are lost; --check shows since when.
# For one cluster that spans several sites, to= is the surviving site and consent= is the cluster name.
# Hosts in the lost region may be unreachable. To resume an interrupted run, repeat the command.
- name: check that the source accepts no writes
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
- name: route clients to the new primary
  hosts: balancers
  roles: [{role: haproxy, action: region-route}]
- name: roles and slots
  hosts: postgres
  roles: [{role: patroni, action: region-settle}]
- name: resume backups
  hosts: all
  roles: [{role: pgbackrest, action: region-archive}]
- name: verify the promotion
  hosts: postgres
  roles: [{role: patroni, action: region-verify}]
