# Pauses Patroni: nothing fails over until resume.yml.
- name: pause
  hosts: postgres
  roles: [{role: patroni, action: pause}]
