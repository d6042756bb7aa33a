- name: A role's arguments are checked
  hosts: all
  gather_facts: false
  tasks:
    - set_fact: {accepted: []}
    - command: echo 5
      register: five
    - include_tasks: tasks/arguments.yml
      loop:
        - {port: "{{ five.stdout }}", files: []}
        - {port: "{{ five.stdout }}x", files: []}
        - {port: 2, files: [{name: a, state: absent}]}
        - {port: 2, files: [{state: presnt}]}
    - assert: {that: "accepted == ['5:none', 1, '2:a', 2]", fail_msg: "{{ accepted | string }}"}
