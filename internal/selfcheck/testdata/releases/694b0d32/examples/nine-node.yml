# Nine hosts with one job each: three for etcd, three for PostgreSQL and Patroni, and three
# balancers that share the address 10.0.0.30. Each service survives the loss of one host, even
# if all three lose one at once. The hosts have Debian 12, and a disk for data at /data.
#
#   pgrun init nine-node.yml          # asks for your hosts, and writes this for them
#   pgrun site.yml -i nine-node.yml --check
#   pgrun site.yml -i nine-node.yml
#
# Choose it where the databases are busy: etcd has its own disks, so their load cannot slow it
# down and cause a failover. Choose it also where two balancers must never have the address at
# once: with `fencing`, Pacemaker switches a lost balancer off before another takes the address.
# In all other cases the topology `reference` does the same with five hosts.
all:
  vars:
    ansible_user: admin
    cluster:
      name: nine
      postgres_version: 17
      networks: [10.0.0.0/24]       # where clients come from
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
  children:
    etcd:
      hosts:
        etcd1: {ansible_host: 10.0.0.11}
        etcd2: {ansible_host: 10.0.0.12}
        etcd3: {ansible_host: 10.0.0.13}
      vars:
        etcd: {data_dir: /data/etcd}
    postgres:
      hosts:
        db1: {ansible_host: 10.0.0.21}
        db2: {ansible_host: 10.0.0.22}
        db3: {ansible_host: 10.0.0.23}
      vars:
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          data_dir: /data/patroni
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts:
        lb1: {ansible_host: 10.0.0.31}
        lb2: {ansible_host: 10.0.0.32}
        lb3: {ansible_host: 10.0.0.33}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
        pacemaker:
          virtual_ips: [10.0.0.30]      # a free one: clients connect to it
          secret: !file secrets/pacemaker
          i_accept_split_brain: true    # better: say in `fencing` how each balancer is switched off
