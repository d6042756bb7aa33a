# Each case asserts what Ansible does. It needs no root, and writes only below {{ work }}, also on the controller.
- import_playbook: roles.yml
- import_playbook: handlers.yml
- import_playbook: arguments.yml
- name: Cases
  hosts: all
  gather_facts: false
  strategy: "{{ 'linear' }}"
  tasks:
    - file: {path: "{{ own }}", state: directory}
    - import_tasks: tasks/controller.yml
    - import_tasks: tasks/values.yml
    - import_tasks: tasks/modules.yml
- hosts: localhost
  gather_facts: false
  vars_files: ["{{ work }}/made.yml"]
  tasks:
    - assert: {that: made == 'new'}
    - copy: {content: "made: end", dest: "{{ work }}/made.yml"}
      changed_when: false
    - include_vars: "{{ work }}/made.yml"
    - assert: {that: [made == 'end', ansible_connection == 'local']}
