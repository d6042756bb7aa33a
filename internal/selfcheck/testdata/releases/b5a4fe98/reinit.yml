# Deletes the data of the replica that -e host=db3 names, and copies it from the leader.
- name: reinit
  hosts: postgres
  roles: [{role: patroni, action: reinit}]
