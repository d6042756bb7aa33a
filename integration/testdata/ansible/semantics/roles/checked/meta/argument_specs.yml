argument_specs:
  main:
    short_description: A role with options
    options:
      checked_port: {type: int}
      checked_files:
        type: list
        elements: dict
        options:
          name: {required: true}
          state: {choices: [present, absent]}
