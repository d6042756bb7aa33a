all:
  vars:
    cluster: {name: team}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    pgbackrest: {cipher_pass: !file secrets/backups, keep_days: 14}
  children:
    etcd:
      hosts: {db1: {}, db2: {}, db3: {}}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
        db2: {ansible_host: 10.0.0.12}
        db3: {ansible_host: 10.0.0.13}
      vars:
        patroni:
          rto: norm
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          parameters: {work_mem: 4MB}
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts:
        lb1: {ansible_host: 10.0.0.21}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
    backup:
      hosts:
        backup1: {ansible_host: 10.0.0.31}
        # backup2: {ansible_host: 10.0.0.32}
