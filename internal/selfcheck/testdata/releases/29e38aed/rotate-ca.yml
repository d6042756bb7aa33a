# Replaces the cluster's CA while clients write.
# First run pgrun init --next, and add pki.next_certificate and pki.next_key to
# the inventory. Clients that verify the server need both certificates before the
# run. All hosts trust the new CA, then it signs all certificates, and then the
# hosts stop trusting the old one. To resume an interrupted run, repeat the
# command.
#
# Interrupts: no client; the members of etcd restart one at a time
# Deletes: nothing
# Example: pgrun rotate-ca.yml
# Manual: docs/certificates.md#replace-the-ca
# Purpose: Build and change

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
