# Brings all hosts to the state of the inventory.
# It builds a new cluster, applies changed settings, users and databases, and
# repairs what is stopped. To add a replica, put its host into the group postgres
# and run this. A second run changes nothing. --no-restart postpones restarts.
# It first lists the changed keys, and refuses an outdated inventory unless given
# -e revert_revision=N. Before backups are lost, a terminal asks, and a script
# needs -e consent=CLUSTER.
#
# Interrupts: only for restarts that are due: one host at a time, the leader after a switchover
# Deletes: what the inventory marks with state: absent; a database also needs drop_data. A switchover empties
#   the tables in patroni.lose_unlogged
# Example: pgrun site.yml --check --diff
# Example: pgrun site.yml
# Manual: docs/playbooks.md#build-the-cluster
# Purpose: Build and change

# Each phase goes through the roles in their order, on the hosts of each. Groups that the inventory
# does not have are left out.

# No host is changed if any of these checks fails. They look for members that are not in
# the inventory, hosts that would become different members, and settings that PostgreSQL
# could not run with. Only a new host gets its package source here, so that the versions
# on offer can be compared with those of its peers.
- name: checks # title: check the hosts
  hosts: all
  tags: [always]
  roles: [{action: check, with: [versions_of]}]

# A locale is installed on all running members before the leader uses it.
- name: locales # title: install locales
  hosts: all
  tags: [postgres, patroni]
  roles: [{action: locales}]

- name: apply # title: configure the hosts
  hosts: all
  roles: [{action: apply}]

- name: members to replace # title: add or replace members
  hosts: all
  roles: [{action: replace}]

# Runs after all members have applied their part.
- name: what runs # title: verify the running services
  hosts: all
  roles: [{action: verify}]

# An empty cluster whose repository has the backups of another one stays closed, and the run
# ends here: restore.yml comes next.
- name: applications may log in # title: let applications log in
  hosts: all
  roles: [{action: admit}]

- name: restarts that are due # title: restart services that need it
  hosts: all
  roles: [{action: restart}]

# A running cluster that gets pki.members moves to TLS in these three phases.
- name: Patroni uses TLS # title: switch Patroni to TLS
  hosts: all
  roles: [{action: enable-tls}]

- name: etcd requires TLS # title: close etcd to connections without TLS
  hosts: all
  roles: [{action: require-tls}]

- name: only TLS # title: finish the move to TLS
  hosts: all
  roles: [{action: finish-tls}]

# Extensions whose library was not loaded, and logical slots before wal_level was logical.
- name: what waited for the restarts # title: apply what needed the restarts
  hosts: all
  roles: [{action: complete}]

# A pooler's server connections keep the settings that they started with. The tags match
# the roles that change settings.
- name: settings reach pooled clients # title: apply settings to pooled connections
  hosts: all
  tags: [postgres, patroni]
  roles: [{action: reconnect}]

# No new repository is made while an existing one has the backups of another cluster.
- name: check that the cluster can be backed up
  hosts: all
  roles: [{action: archivable}]

# The repositories are created once a leader is running, and the first backup is taken
# after all restarts.
- name: backups # title: set up backups
  hosts: all
  roles: [{action: archive}]

# By now the services no longer use their old ports.
- name: ports that are no longer needed # title: close ports that are no longer needed
  hosts: all
  roles: [{action: tighten}]

# Skipped with --check and --local, and where a host has failed.
- name: a client can write # title: check that a client can write
  hosts: all
  tags: [prove]
  roles: [{action: prove}]
