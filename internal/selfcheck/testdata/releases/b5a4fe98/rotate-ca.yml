# Replaces the authority of a cluster by pki.next_certificate while clients write. First
# all hosts learn the new authority, then it signs all certificates, and then the hosts
# forget the old one. If a run is interrupted, the next one continues it. Clients that
# verify the server need both certificates before the first run.
- name: may the authority be replaced
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: replaceable}]

- name: does every member run
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: healthy}]

- name: monitor hosts of other clusters know the next authority
  hosts: all
  tags: [watchers]
  any_errors_fatal: true
  roles: [{role: pgmonitor, action: introduce}]

- name: all hosts know the next authority
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: introduce}]

- name: the services know it
  hosts: all
  any_errors_fatal: true
  roles: [{action: reload}]

- name: etcd knows it
  hosts: etcd
  roles: [{role: etcd, action: reread}]

- name: it signs all certificates
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: sign}]

- name: the services show them
  hosts: all
  any_errors_fatal: true
  roles: [{action: reload}]

- name: all hosts forget the old authority
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: forget}]

- name: the services forget it
  hosts: all
  any_errors_fatal: true
  roles: [{action: reload}]

- name: etcd forgets it
  hosts: etcd
  roles: [{role: etcd, action: reread}]

- name: monitor hosts of other clusters forget it
  hosts: all
  tags: [watchers]
  roles: [{role: pgmonitor, action: forget}]
