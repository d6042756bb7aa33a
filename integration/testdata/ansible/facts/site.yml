# Both programs gather the facts of the same host.
- hosts: one
  become: true
  tasks:
    - copy: {content: "{{ ansible_facts | to_json }}", dest: "/var/tmp/facts-{{ by }}.json"}
