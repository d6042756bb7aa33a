# Brings every host to the state that the inventory describes. Each phase goes
# through the roles in their order, on the hosts of each. Groups that the inventory
# does not have are left out.

# No host is changed if any of these checks fails. They look for members that are not in
# the inventory, hosts that would become different members, and settings that PostgreSQL
# could not run with.
- name: checks
  hosts: all
  tags: [always]
  roles: [{action: check}]

# A locale is installed on all running members before the leader uses it.
- name: locales
  hosts: all
  tags: [postgres, patroni]
  roles: [{action: locales}]

- name: apply
  hosts: all
  roles: [{action: apply}]

- name: members to replace
  hosts: all
  roles: [{action: replace}]

# Runs after all members have applied their part.
- name: what runs
  hosts: all
  roles: [{action: verify}]

# An empty cluster whose repository has the backups of another one stays closed, and the run
# ends here: restore.yml comes next.
- name: applications may log in
  hosts: all
  roles: [{action: admit}]

- name: restarts that are due
  hosts: all
  roles: [{action: restart}]

# Extensions whose library was not loaded, and logical slots before wal_level was logical.
- name: what waited for the restarts
  hosts: all
  roles: [{action: complete}]

# A pooler's server connections keep the settings that they started with. The tags match
# the roles that change settings.
- name: settings reach pooled clients
  hosts: all
  tags: [postgres, patroni]
  roles: [{action: reconnect}]

# No new repository is made while an existing one has the backups of another cluster.
- name: check that the cluster can be backed up
  hosts: all
  roles: [{action: archivable}]

# The repositories are created once a leader is running, and the first backup is taken
# after all restarts.
- name: backups
  hosts: all
  roles: [{action: archive}]

# By now the services no longer use their old ports.
- name: ports that are no longer needed
  hosts: all
  roles: [{action: tighten}]

# Skipped with --check and --local, and where a host has failed.
- name: a client can write
  hosts: all
  tags: [prove]
  roles: [{action: prove}]
