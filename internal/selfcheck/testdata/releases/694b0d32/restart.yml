# Performs pending restarts, one host at a time. -t postgres -e force=true
# restarts PostgreSQL on every member, even if no restart is pending. In place of
# force, -e since=2026-11-21T14:05Z restarts it only where it has not started
# since then, which resumes an interrupted run.
- name: restarts
  hosts: all
  roles: [{action: restart, with: [force, since]}]
