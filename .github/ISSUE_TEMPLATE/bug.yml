name: Bug report
description: pgrun failed, or did something that it should not have done.
body:
  - type: markdown
    attributes:
      value: |
        **This report is public. Read all that you paste, and remove secrets.** pgrun masks the passwords that it knows,
        but its output names your hosts, addresses and roles, and quotes log lines, which may hold your users' data.
        Never attach `secrets/`, a key, user data, or the output of `pgrun inventory --list`.

        Do not report a vulnerability here: SECURITY.md says how. If your cluster is down now, begin with
        docs/cluster-down.md.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: Give the command, its exit code, and its output from the first failure on.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: pgrun version
      description: The line that `pgrun version` prints.
    validations:
      required: true
  - type: textarea
    id: status
    attributes:
      label: pgrun status
      description: The output of `pgrun status -v`, if there is a cluster. It changes nothing.
      render: text
  - type: textarea
    id: history
    attributes:
      label: pgrun history
      description: The output of `pgrun history`, if there is a cluster. Releases before 0.5.0 lack it.
      render: text
  - type: textarea
    id: setup
    attributes:
      label: Hosts and inventory
      description: >-
        The hosts' system and architecture, the source of their packages (`apt_repo`), and the sections of the inventory
        that matter, without secrets.
  - type: checkboxes
    id: secrets
    attributes:
      label: Secrets
      options:
        - label: I have read what I pasted. It has no password, key or data of users.
          required: true
