# Replaces PgBouncer's connections to PostgreSQL.
# Run it after a migration if clients get errors about cached plans, or when a
# client has left a setting, a temporary table, an advisory lock or a LISTEN on a
# pooled connection. Clients stay connected. A connection in use is replaced when
# its transaction ends, or in session mode when its client disconnects.
#
# Interrupts: no client and no transaction; with disconnect, all of PgBouncer's clients
# Deletes: nothing
# Example: pgrun reconnect.yml
# Manual: docs/connecting.md#replace-the-pools-connections
# Purpose: Maintain

- name: replace the pools' server connections
  hosts: all
  roles: [{action: recycle, with: [disconnect]}]
