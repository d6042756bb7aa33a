# Two monitor hosts with every kind of receiver. receivers.py plays them all, on each monitor host.
all:
  vars:
    ansible_user: admin
    cluster: {name: told, postgres_version: 17, networks: [10.0.0.0/24]}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    firewall: {enabled: true}
    pgmonitor:
      password: !file secrets/monitor
      scrape_interval: 5s
      evaluation_interval: 2s
      receivers:
        mail: {to: [dba@example.com], from: pgrun@example.com, server: "127.0.0.1:2525"}
        webhook: {url: "https://localhost/webhook", token: !file secrets/token}
        slack: {url: "https://localhost/slack", channel: "#databases"}
        pagerduty: {routing_key: !file secrets/pagerduty}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    mon1: {ansible_host: 10.0.0.31}
    mon2: {ansible_host: 10.0.0.32}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    monitor: {hosts: {"mon[1:2]": {}}}
