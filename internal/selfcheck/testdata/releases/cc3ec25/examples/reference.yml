# Three hosts with etcd, PostgreSQL and Patroni each, and a balancer: any one
# of the three may be lost. `make demo` builds this on the machine it runs on.
#
#   mkdir -m 700 secrets
#   for s in superuser replication rewind restapi app statistics; do
#     openssl rand -hex 24 > secrets/$s
#   done
#   pgrun site.yml -i reference.yml --check
#   pgrun site.yml -i reference.yml
all:
  vars:
    ansible_user: admin
    cluster:
      name: reference
      postgres_version: 17
      networks: [10.0.0.0/24]
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.20}
  children:
    etcd:
      hosts: {"db[1:3]": {}}
    postgres:
      hosts: {"db[1:3]": {}}
      vars:
        patroni:
          rto: norm
          synchronous_mode: "on"    # a commit that was acknowledged survives the loss of the leader
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          parameters: {max_connections: 200}
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts: {lb1: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
