- hosts: cache
  gather_facts: false
  tasks:
    - assert: {that: greeting == "Hello from the vault", success_msg: the vault is open}
