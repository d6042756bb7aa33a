# The fewest hosts that survive the loss of any one: two databases, and a third host
# that only votes. There is no balancer: clients name both databases, and the driver
# finds the one that accepts writes (`pgrun connect` prints the strings).
#
#   pgrun init bare-minimum.yml       # asks for your hosts, and writes this for them
#   pgrun site.yml -i bare-minimum.yml --accept-new-host-keys
#   pgrun connect -i bare-minimum.yml
#
# Choose it for a small service whose driver takes several hosts. A commit waits for the
# replica, so a failover loses none. While the replica is down, the leader has the only
# copy of new commits. For a third database, see the topology `reference`.
all:
  vars:
    ansible_user: admin
    cluster:
      name: minimum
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
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    vote1: {ansible_host: 10.0.0.13}   # small: etcd needs a fast disk, and little else
  children:
    etcd:
      hosts: {db1: {}, db2: {}, vote1: {}}
    postgres:
      hosts: {db1: {}, db2: {}}
