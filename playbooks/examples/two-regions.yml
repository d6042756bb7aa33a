# Two clusters in two regions, each with three database hosts, its own etcd, a balancer and a backup
# host. milan is a standby cluster: it follows paris, serves reads, and takes over when you say so.
# Any one database host may be lost, or a whole region. See docs/regions.md.
#
# Each cluster needs its own CA: `pgrun init --ca` in an empty directory creates one.
#
#   pgrun site.yml -i two-regions.yml --accept-new-host-keys
#   pgrun region-switchover.yml -i two-regions.yml -e to=milan
all:
  vars:
    ansible_user: admin
    cluster:
      postgres_version: 17
      networks: [10.1.0.0/24, 10.2.0.0/24]    # clients of both regions must reach both clusters
    pki: {required: true, members: true}
    pgbackrest: {cipher_pass: !file secrets/backups}
    pgbouncer:
      password: !file secrets/pooler
      # session: each client has a server connection to itself, and a switchover ends it.
      # transaction: thousands of clients share a few connections, but a SET passes to other
      # clients. On balancers, they wait through a switchover. See docs/connecting.md#applications.
      pool_mode: session
      # Short queries run faster, but PostgreSQL's log lacks the addresses of pooled clients.
      application_name_add_host: false    # cluster.hardening turns it on
  hosts:
    db1: {ansible_host: 10.1.0.11}
    db2: {ansible_host: 10.1.0.12}
    db3: {ansible_host: 10.1.0.13}
    lb1: {ansible_host: 10.1.0.21}
    backup1: {ansible_host: 10.1.0.31}
    db4: {ansible_host: 10.2.0.11}
    db5: {ansible_host: 10.2.0.12}
    db6: {ansible_host: 10.2.0.13}
    lb2: {ansible_host: 10.2.0.21}
    backup2: {ansible_host: 10.2.0.31}
  children:
    paris:
      hosts: {db1: {}, db2: {}, db3: {}, lb1: {}, backup1: {}}
      vars:
        cluster: {name: paris}
        pki: {ca_certificate: !file paris/ca.crt, ca_key: !file paris/secrets/ca.key}
    milan:
      hosts: {db4: {}, db5: {}, db6: {}, lb2: {}, backup2: {}}
      vars:
        cluster: {name: milan, standby_of: paris}
        pki: {ca_certificate: !file milan/ca.crt, ca_key: !file milan/secrets/ca.key}
    etcd:
      hosts: {"db[1:6]": {}}
    postgres:
      # A standby has the roles and databases of its source, so both get the same.
      hosts: {"db[1:6]": {}}
      vars:
        patroni:
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          roles: [{name: app, password: !file secrets/app}]
          databases: [{name: app, owner: app}]
    balancers:
      hosts: {lb1: {}, lb2: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
    poolers:
      hosts: {lb1: {}, lb2: {}}
    backup:
      hosts: {backup1: {}, backup2: {}}
