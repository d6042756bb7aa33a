# Two clusters that keep their backups on one machine, behind firewalls.
all:
  vars:
    firewall: {enabled: true}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    pgmonitor: {password: !file secrets/monitor, scrape_interval: 5s}
  children:
    orders:
      vars:
        cluster: {name: orders}
        pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, members: true}
        pgbackrest: {cipher_pass: !file secrets/backups}
      hosts:
        db1: {ansible_host: 10.0.0.11}
        backup1: {ansible_host: 10.0.0.31}
    stock:
      vars:
        cluster: {name: stock}
        pki: {ca_certificate: !file stock/ca.crt, ca_key: !file stock/secrets/ca.key, members: true}
        pgbackrest: {cipher_pass: !file secrets/stock}
      hosts:
        db2: {ansible_host: 10.0.0.12}
        stock-backup1: {ansible_host: 10.0.0.31, cluster: {guest_of: backup1}, pgbackrest: {port: 8433, folder: /var/lib/pgbackrest-stock}, pgmonitor: {node_port: 9101}}
    etcd: {hosts: {db1: {}, db2: {}}}
    postgres: {hosts: {db1: {}, db2: {}}}
    backup: {hosts: {backup1: {}, stock-backup1: {}}}
    monitor: {hosts: {db1: {}, db2: {}}}
