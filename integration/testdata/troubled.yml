# A cluster with everything that an alert is about, and with limits that a test can reach. It has two
# repositories, so that one host can be lost while the alerts about the other one wait.
all:
  vars:
    ansible_user: admin
    cluster: {name: troubled, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    etcd: {quota_mb: 64}
    patroni:
      rto: safe
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      parameters: {max_connections: 100, shared_buffers: 128MB, max_slot_wal_keep_size: 512MB}
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
    pgbackrest: {cipher_pass: !file secrets/backups}
    pgmonitor: {password: !file secrets/monitor, scrape_interval: 10s, evaluation_interval: 5s}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21}
    lb2: {ansible_host: 10.0.0.22}
    backup1: {ansible_host: 10.0.0.31}
    mon1: {ansible_host: 10.0.0.41}
  children:
    etcd: {hosts: {"db[1:3]": {}}}
    postgres: {hosts: {"db[1:3]": {}}}
    balancers:
      hosts: {lb1: {}, lb2: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
        keepalived: {virtual_ips: [10.0.0.20]}
    backup: {hosts: {backup1: {}, mon1: {}}}
    monitor: {hosts: {mon1: {}}}
