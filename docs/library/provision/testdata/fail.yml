- hosts: cache
  gather_facts: false
  tasks:
    - fail: {msg: it is too early}
