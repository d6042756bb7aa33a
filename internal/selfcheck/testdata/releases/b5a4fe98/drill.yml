# Kills a part of the cluster as a crash would, while one of its hosts writes. What was
# acknowledged must be there afterwards. Run it with `pgrun drill --kill leader`; --check says
# what would be killed. The host starts the killed service again by itself.
- name: is the cluster well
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

- name: is everything back
  hosts: all
  roles: [{action: recovered}]

- name: did the promise hold
  hosts: postgres
  roles: [{role: patroni, action: close-drill}]
