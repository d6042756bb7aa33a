# Hands leadership to another member: the best replica, or the one that -e to=db2 names.
# The first play brings the balancers into the run: their poolers make clients wait
# meanwhile. It also frees clients that an interrupted run left waiting.
- name: clients that still wait
  hosts: all
  roles: [{action: release}]

- name: switchover
  hosts: postgres
  roles: [{role: patroni, action: switchover, with: [to]}]
