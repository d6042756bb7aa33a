# Resumes Patroni: it fails over again. It is refused while the leader is down, since
# a replica would take over at once; -e force=true says that this is wanted.
- name: resume
  hosts: postgres
  roles: [{role: patroni, action: resume, with: [force]}]
