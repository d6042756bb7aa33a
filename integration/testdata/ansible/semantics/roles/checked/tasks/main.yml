- set_fact: {accepted: "{{ accepted + [lookup('template', 'child.j2') | trim] }}"}
  throttle: 1
