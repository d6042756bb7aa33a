# Every service that listens, with every kind of secret. The test puts a marked value into each.
all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key}
    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    pgbackrest: {cipher_pass: !file secrets/backups}
    pgmonitor:
      password: !file secrets/monitor
      receivers:
        mail: {to: [dba@example.com], from: pgrun@example.com, server: "127.0.0.1:2525", user: dba, password: !file secrets/mail}
        webhook: {url: "https://localhost/webhook", token: !file secrets/token}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      parameters: {app.jwt_secret: MARKED-setting-1, archive_cleanup_command: "true MARKED-command"}
      hba:
        - type: hostssl
          user: directory
          address: 10.0.0.0/8
          method: ldap
          options: {ldapserver: localhost, ldaptls: "1", ldapbasedn: dc=test, ldapbinddn: cn=pg, ldapbindpasswd: !file secrets/ldap}
      roles:
        - {name: app, password: !file secrets/app}
        - {name: watcher, password: !file secrets/watcher, member_of: [pg_monitor]}
      databases: [{name: app, owner: app}]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    lb1: {ansible_host: 10.0.0.21}
    backup1: {ansible_host: 10.0.0.31}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    balancers: {hosts: {lb1: {}}}
    poolers: {hosts: {lb1: {}}}
    backup: {hosts: {backup1: {}}}
    monitor: {hosts: {lb1: {}, backup1: {}}}
