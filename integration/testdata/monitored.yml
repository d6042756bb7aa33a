# A monitored cluster with TLS between its members, an address that moves, a pooler and a firewall.
all:
  vars:
    ansible_user: admin
    cluster: {name: monitored, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    patroni:
      rto: fast
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
    firewall: {enabled: true, allow: [{port: 8008, networks: [10.0.0.0/8]}]} # the test asks Patroni
    pgmonitor:
      password: !file secrets/monitor
      scrape_interval: 5s
      evaluation_interval: 2s
      receivers: {webhook: {url: "http://127.0.0.1:9/"}}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21, keepalived: {virtual_ips: [10.0.0.20]}}
    mon1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {"db[1:3]": {}}}
    postgres: {hosts: {"db[1:3]": {}}}
    balancers: {hosts: {lb1: {}}}
    poolers: {hosts: {lb1: {}}}
    monitor: {hosts: {mon1: {}}}
