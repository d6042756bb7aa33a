- block:
    - include_role: {name: checked}
      vars: {checked_port: "{{ item.port }}", checked_files: "{{ item.files }}"}
  rescue:
    - set_fact: {accepted: "{{ accepted + [ansible_failed_result.argument_errors | length] }}"}
