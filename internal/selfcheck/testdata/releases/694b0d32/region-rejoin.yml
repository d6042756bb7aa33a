# Reinitializes a cluster as a standby of the cluster that accepts writes. Use it for a source that is back
# after a failover, or a standby cluster that can no longer follow. Its old data is kept beside the new data.
# pgrun region-rejoin.yml -e consent=NAME, where NAME is the cluster to reinitialize.
- name: check that the other cluster is the primary
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-rejoinable}
- name: the data is set aside
  hosts: postgres
  any_errors_fatal: true
  roles:
    - {role: patroni, action: region-begin}
    - {role: patroni, action: region-halt}
    - {role: patroni, action: region-set-aside}
    - {role: patroni, action: region-reseed}
    - {role: patroni, action: region-close}
- import_playbook: site.yml
