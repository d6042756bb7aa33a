# The smallest cluster that teaches failover: three databases, one etcd, one
# balancer. Stop Patroni on the leader, and a client on port 5000 goes on.
#
#   mkdir -m 700 secrets
#   for s in superuser replication rewind restapi app statistics; do
#     openssl rand -hex 24 > secrets/$s
#   done
#   pgrun site.yml -i simple.yml
#
# One etcd is enough to learn on. While it is away the leader goes on, but
# nobody can take over: for more than learning, see reference.yml.
all:
  vars:
    ansible_user: admin
    cluster:
      name: simple
      postgres_version: 17
      networks: [10.0.0.0/24]       # where clients come from
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
  children:
    etcd:
      hosts:
        etcd1: {ansible_host: 10.0.0.10}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.11}
        db2: {ansible_host: 10.0.0.12}
        db3: {ansible_host: 10.0.0.13}
    balancers:
      hosts:
        lb1: {ansible_host: 10.0.0.20}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
