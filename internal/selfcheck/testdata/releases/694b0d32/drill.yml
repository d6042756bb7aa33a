# Kills a part of the cluster as a crash would, while one of its hosts writes. All acknowledged
# writes must survive. Run it with `pgrun drill --kill leader`; --check shows
# what would be killed. The host starts the killed service again by itself.
- name: check the cluster's health
  hosts: all
  any_errors_fatal: true
  roles: [{action: healthy}]

- name: a table to write to
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: open-drill}]

- name: drill
  hosts: postgres
  roles: [{role: patroni, action: drill}]

- name: wait until the cluster is healthy
  hosts: all
  roles: [{action: recovered}]

- name: check the RTO and the rows
  hosts: postgres
  roles: [{role: patroni, action: close-drill}]
