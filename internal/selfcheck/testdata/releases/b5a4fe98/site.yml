# Brings every host to the state that the inventory describes. Each phase goes
# through the roles in their order, on the hosts of each. Groups that the inventory
# does not have are left out.

# Nothing changes on any host where one of them refuses: members that the inventory
# does not have, hosts that would become other members, settings that PostgreSQL
# could not run with.
- name: checks
  hosts: all
  tags: [always]
  roles: [{action: check}]

# All running members have a locale before the leader uses it.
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

# When all members have applied their part.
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

# A pooler keeps the settings that its server connections began with. The tags are those of
# the roles that change settings.
- name: settings reach pooled clients
  hosts: all
  tags: [postgres, patroni]
  roles: [{action: reconnect}]

# No new repository is made while an existing one has the backups of another cluster.
- name: may the cluster be backed up
  hosts: all
  roles: [{action: archivable}]

# The repositories are made when a leader runs, and the first backup is taken when nothing
# restarts any more.
- name: backups
  hosts: all
  roles: [{action: archive}]

# The services have left their old ports by now.
- name: ports that are no longer needed
  hosts: all
  roles: [{action: tighten}]

# Left out by --check and --local, and where a host has failed.
- name: a client can write
  hosts: all
  tags: [prove]
  roles: [{action: prove}]
