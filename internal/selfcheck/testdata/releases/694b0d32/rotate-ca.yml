# Replaces a cluster's CA with pki.next_certificate while clients write. First all
# hosts trust the new CA, then it signs all certificates, and then the hosts stop
# trusting the old one. If a run is interrupted, the next one continues it. Clients that
# verify the server need both certificates before the first run.
- name: check that the CA can be replaced
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: replaceable}]

- name: check that every member runs
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: healthy}]

- name: monitor hosts of other clusters trust the new CA
  hosts: all
  tags: [watchers]
  any_errors_fatal: true
  roles: [{role: pgmonitor, action: introduce}]

- name: all hosts trust the new CA
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: introduce}]

- name: the services load the new CA
  hosts: all
  any_errors_fatal: true
  roles: [{action: reload}]

- name: etcd loads the new CA
  hosts: etcd
  roles: [{role: etcd, action: reread}]

- name: the new CA signs all certificates
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: sign}]

- name: the services load the new certificates
  hosts: all
  any_errors_fatal: true
  roles: [{action: reload}]

- name: all hosts remove the old CA
  hosts: all
  any_errors_fatal: true
  roles: [{role: pki, action: forget}]

- name: the services drop the old CA
  hosts: all
  any_errors_fatal: true
  roles: [{action: reload}]

- name: etcd drops the old CA
  hosts: etcd
  roles: [{role: etcd, action: reread}]

- name: monitor hosts of other clusters remove the old CA
  hosts: all
  tags: [watchers]
  roles: [{role: pgmonitor, action: forget}]
