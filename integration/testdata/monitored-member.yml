# One member and a monitor host, which gets no certificate for etcd.
all:
  vars:
    cluster: {name: orders}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    pgmonitor: {password: !file secrets/monitor}
  hosts:
    db1: {ansible_host: 10.0.0.11}
    mon1: {ansible_host: 10.0.0.41}
  children:
    etcd: {hosts: {db1: {}}}
    postgres:
      hosts: {db1: {}}
      vars:
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
    monitor: {hosts: {mon1: {}}}
