# Reboots the hosts one at a time, while clients write.
# The leader and the balancer with the virtual IP come last, after they have
# handed over. The same command continues an interrupted run, and reboots no host
# twice.
#
# Interrupts: the sessions of each host, and writes for the seconds of a switchover; with outage, all clients
#   until the host is back
# Deletes: the rows of the tables in patroni.lose_unlogged, in a switchover
# Example: pgrun reboot.yml
# Example: pgrun reboot.yml -l db2
# Manual: docs/system-upgrade.md#a-reboot
# Purpose: Maintain

- name: an unfinished run # title: finish an interrupted run
  hosts: all
  tags: [always]
  any_errors_fatal: true
  roles: [{role: os, action: rebooted}]

- name: gates # title: check the cluster's health
  hosts: all
  tags: [always]
  any_errors_fatal: true
  roles: [{action: healthy}]

- name: reboot # title: reboot one host at a time
  hosts: all
  roles: [{role: os, action: reboot, with: [outage]}]

- name: close # title: finish the reboots
  hosts: all
  roles: [{role: os, action: close-reboots}]
