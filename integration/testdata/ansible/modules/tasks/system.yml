- name: Prepare the container
  shell: |
    umount /etc/hostname
    echo '127.0.1.1 twin.example.test twin' >> /etc/hosts
    touch {{ scratch }}/Packages
- name: Set the host name
  hostname: {name: "{{ item }}"}
  loop: [twin, twin]
  register: names
- name: Generate locales, one failure ignored
  locale_gen: "{{ item }}"
  loop: [{name: [de_DE, fr_FR]}, {name: de_DE}, {name: fr_FR, state: absent}, {name: xx_XX}]
  register: locales
  ignore_errors: true
- name: Answer questions of a package
  debconf: "{{ {'name': 'twin'} | combine(item) }}"
  loop:
    - {question: twin/text, vtype: string, value: "a: b"}
    - {question: twin/text, vtype: string, value: "a: b"}
    - {question: twin/text, vtype: string, value: c, unseen: true}
    - {question: twin/flag, vtype: boolean, value: true}
    - {question: twin/flag, vtype: boolean, value: "True"}
    - {question: twin/list, vtype: multiselect, value: [b, a]}
    - {question: twin/list, vtype: multiselect, value: [a, b]}
    - {question: twin/word, vtype: password, value: first}
    - {}
  register: answers
- name: Mount and unmount, failures ignored
  mount: "{{ {'path': top ~ '/m n', 'src': 'tmpfs', 'fstype': 'tmpfs'} | combine(item) }}"
  loop:
    - {state: present, boot: false}
    - {state: mounted, opts: size=1m}
    - {state: mounted, opts: size=2m}
    - {state: remounted, opts: ro}
    - {state: unmounted}
    - {state: unmounted}
    - {state: absent}
    - {state: mounted, path: "{{ top }}/bad/deep", opts: nonsense}
    - {state: ephemeral, path: /mnt/brief, opts: size=1m}
    - {state: ephemeral, path: /mnt/brief, opts: size=2m}
    - {state: ephemeral, path: /mnt/brief, src: other}
    - {state: mounted, path: /mnt/bound, src: "{{ scratch }}", fstype: none, opts: bind}
    - {state: mounted, path: /mnt/bound, src: "{{ scratch }}", fstype: none, opts: bind}
    - {state: present, path: none, src: /one, fstype: swap, fstab: "{{ top }}/fstab"}
    - {state: present, path: none, src: /two, fstype: swap, fstab: "{{ top }}/fstab", backup: true}
    - {state: absent_from_fstab, path: none, src: /one, fstab: "{{ top }}/fstab"}
  register: mounts
  ignore_errors: true
- name: Install what Ansible's apt_repository needs
  apt: {name: gpg, install_recommends: false}
- name: Add and remove sources, one failure ignored
  apt_repository: "{{ {'update_cache': false} | combine(item) }}"
  loop:
    - {repo: "deb [trusted=yes] file://{{ scratch }} ./", mode: "0664", update_cache: true}
    - {repo: "deb  [trusted=yes] file://{{ scratch }}  ./ # again", filename: other}
    - {repo: "deb-src file:/none ./", filename: other}
    - {repo: "deb-src file:/none ./", state: absent}
    - {repo: "deb file:/none ./", update_cache: true, update_cache_retries: 1}
  register: sources
  ignore_errors: true
- name: Manage keys, failures ignored
  openssh_keypair: "{{ {'path': scratch ~ '/key', 'type': 'ecdsa'} | combine(item) }}"
  loop:
    - {comment: first}
    - {comment: second, owner: admin}
    - {size: 384, regenerate: never}
    - {size: 384, regenerate: fail}
    - {type: rsa, size: 1024}
    - {path: "{{ scratch }}/d.tar"}
    - {path: "{{ scratch }}/gone"}
    - {path: "{{ scratch }}/gone", state: absent}
  register: pairs
  ignore_errors: true
- name: Look up entries
  getent: "{{ item }}"
  loop:
    - {database: passwd, key: root}
    - {database: group, key: none, fail_key: false}
    - {database: group, key: none}
    - {database: ahostsv4, key: twin, service: files}
  register: entries
  ignore_errors: true
- name: List packages
  package_facts:
  register: installed
- name: List services
  service_facts:
  register: units
- name: Gather facts
  setup: {gather_subset: [min]}
- name: Record the facts
  copy:
    dest: "{{ top }}/facts.txt"
    content: |
      {{ installed.ansible_facts.packages | to_nice_json }}
      {# These start on demand. #}
      {% for name, unit in units.ansible_facts.services | dictsort if name is not search('hostname|timedate|user') %}
      {{ unit | dictsort }}
      {% endfor %}
      {{ ansible_python_version }} {{ ansible_python.version.minor }} {{ ansible_fqdn }}
      {{ pairs.results[1].public_key.split() | length }}
- name: Record the host
  shell: |
    exec > {{ top }}/host.txt
    grep -hv '^#' /etc/fstab /etc/locale.gen /etc/hostname /etc/security/limits.conf
    grep '^tmpfs /mnt' /proc/mounts
    debconf-show twin | sort; echo GET twin/word | debconf-communicate
    hostname; locale -a; readlink /etc/localtime
    stat -c '%n %a %U' {{ scratch }}/* /var/tmp/twin-key*
    ssh-keygen -lf {{ scratch }}/key | cut -d' ' -f1
- name: Record the results for the system
  template: {src: results.j2, dest: "{{ top }}/system.txt"}
  vars:
    results: "{{ [names, locales, answers, mounts, sources, pairs, entries] | map(attribute='results') | flatten }}"
    keys: [name, ansible_facts, opts, boot, src, sources_added, sources_removed, size, type, comment, current]
