# Reinitializes the replica named by -e host=db3: deletes its data and clones it from the leader.
- name: reinit
  hosts: postgres
  roles: [{role: patroni, action: reinit}]
