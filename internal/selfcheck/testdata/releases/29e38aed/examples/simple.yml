# The smallest cluster that teaches failover: three databases, one etcd, one
# balancer. Stop Patroni on the leader, and a client on port 5000 keeps working.
#
#   pgrun init simple.yml             # asks for your hosts, and writes this for them
#   pgrun site.yml -i simple.yml
#
# One etcd is enough for learning. While it is down, the leader keeps running, but no
# replica can take over: for anything else, choose the topology `reference`.
all:
  vars:
    ansible_user: admin
    cluster:
      name: simple
      postgres_version: 17
      networks: [10.0.0.0/24]       # where clients come from
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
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
