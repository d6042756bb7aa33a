# Makes a cluster the standby of the side that takes writes, by a new copy: a source that is back after a
# failover, or a standby that can no longer follow. Its data is kept beside the new.
# pgrun region-rejoin.yml -e consent=NAME, where NAME is that of the cluster that is copied anew.
- name: the other side takes writes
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
