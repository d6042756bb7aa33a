# Makes the restarts that are due, one host at a time. -t postgres -e force=true
# restarts PostgreSQL on every member, whether it is due or not. In place of
# force, -e since=2026-11-21T14:05Z restarts it only where it has not started
# since: it goes on with a run that was broken off.
- name: restarts
  hosts: all
  roles: [{action: restart, with: [force, since]}]
