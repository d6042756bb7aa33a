# Pauses Patroni: nothing fails over.
# This is Patroni's maintenance mode. It lasts until resume.yml.
#
# Interrupts: no client; but a leader that fails is not replaced
# Deletes: nothing
# Example: pgrun pause.yml
# Manual: docs/maintenance.md#pause-patroni
# Purpose: Maintain

- name: pause
  hosts: postgres
  roles: [{role: patroni, action: pause}]
