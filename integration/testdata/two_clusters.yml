# Two clusters with an authority each, one monitor host and one backup machine. Sharing that machine needs
# pki.members in both.
all:
  vars:
    ansible_user: admin
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    haproxy: {statistics_password: !file secrets/statistics}
    firewall: {enabled: true}
    pgmonitor:
      password: !file secrets/monitor
      scrape_interval: 5s
      evaluation_interval: 2s
      receivers: {webhook: {url: "http://127.0.0.1:9/"}}
  children:
    orders:
      vars:
        cluster: {name: orders}
        pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
        pgbackrest: {cipher_pass: !file secrets/backups}
      hosts:
        db1: {ansible_host: 10.0.0.11}
        mon1: {ansible_host: 10.0.0.31}
        backup1: {ansible_host: 10.0.0.41}
    stock:
      vars:
        cluster: {name: stock}
        pki: {ca_certificate: !file stock/ca.crt, ca_key: !file stock/secrets/ca.key, members: true}
        pgbackrest: {cipher_pass: !file secrets/stock}
      hosts:
        db2: {ansible_host: 10.0.0.12}
        lb1: {ansible_host: 10.0.0.21}
        stock-backup1: {ansible_host: 10.0.0.41, cluster: {guest_of: backup1}, pgbackrest: {port: 8433, folder: /var/lib/pgbackrest-stock}, pgmonitor: {node_port: 9101}}
    etcd: {hosts: {db1: {}, db2: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    balancers: {hosts: {lb1: {}}}
    backup: {hosts: {backup1: {}, stock-backup1: {}}}
    monitor: {hosts: {mon1: {}}}
