# Fills a new cluster from PostgreSQL 12 or later.
# It rehearses on a scratch server, copies roles, schemas and rows by logical
# replication, verifies the copy, and keeps following. The source may be a
# managed service, but may not use TimescaleDB or Citus.
# The password of the URI's role comes from postgres.roles. Without variables,
# it joins a running copy, adds new tables, and verifies again.
#
# Interrupts: on a source that pgrun manages, its replicas restart, and commits wait meanwhile; the new
#   cluster is closed to clients until import-switchover.yml
# Deletes: the copy of an import that was rolled back, with consent; with recopy, the copy's tables that differ
# Example: pgrun import.yml -e from=postgresql://importer@10.0.0.5 -e rehearse=true
# Example: pgrun import.yml -e from=postgresql://importer@10.0.0.5
# Manual: docs/import.md
# Purpose: Upgrade

- name: what is in the way # title: check that the source can be imported
  hosts: postgres
  any_errors_fatal: true
  roles:
    - role: patroni
      action: import-check
      with: [from, databases, exclude_schemas, exclude_extensions, rehearse, keyless, recopy, accept, ignore]
- name: every member can follow # title: check that every member can follow the source
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-members}]
- name: open the procedure # title: record that the procedure has begun
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-begin}]
- name: close the ports
  hosts: all
  any_errors_fatal: true
  roles: [{action: import-route}]
- name: copy and verify
  hosts: postgres
  any_errors_fatal: true
  roles: [{role: patroni, action: import-copy}]
