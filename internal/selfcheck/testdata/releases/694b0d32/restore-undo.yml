# Aborts a restore that has not replaced the data yet. All members start with the data that they had,
# and Patroni chooses the leader. If the host that restored is lost for good, take it out of the inventory
# first: then this works even after the data was replaced.
- name: the former data is in its place
  hosts: postgres # runs even if a host is unreachable, to explain what to do
  roles: [{role: pgbackrest, action: undo, with: [without]}]
- name: the first member starts
  hosts: postgres
  roles: [{role: pgbackrest, action: lead-again}]
- name: the other members start
  hosts: postgres
  roles: [{role: pgbackrest, action: rejoin}]
- name: the restored data is deleted
  hosts: postgres
  roles: [{role: pgbackrest, action: forget-restore}]
