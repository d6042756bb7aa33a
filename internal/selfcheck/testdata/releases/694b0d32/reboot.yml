# Reboots the hosts one at a time, with the cluster in service. The same command continues
# a run that was interrupted, and reboots no host twice.
- name: an unfinished run
  hosts: all
  tags: [always]
  any_errors_fatal: true
  roles: [{role: os, action: rebooted}]

- name: gates
  hosts: all
  tags: [always]
  any_errors_fatal: true
  roles: [{action: healthy}]

- name: reboot
  hosts: all
  roles: [{role: os, action: reboot, with: [outage]}]

- name: close
  hosts: all
  roles: [{role: os, action: close-reboots}]
