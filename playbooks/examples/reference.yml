# For most clusters: three hosts with etcd, PostgreSQL and Patroni each, and two balancers
# that share the address 10.0.0.20. Any one of the five may be lost.
#
#   pgrun init reference.yml          # asks for your hosts, and writes this for them
#   pgrun site.yml -i reference.yml --check --accept-new-host-keys
#   pgrun site.yml -i reference.yml
all:
  vars:
    ansible_user: admin
    cluster:
      name: reference
      postgres_version: 17
      networks: [10.0.0.0/24]       # where clients come from
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    pgbouncer:
      password: !file secrets/pooler
      processes: 2                  # each uses one core of a balancer
      # session: each client has a server connection to itself, and a switchover ends it.
      # transaction: thousands of clients share a few connections, but a SET passes to other
      # clients. On balancers, they wait through a switchover. See docs/connecting.md#applications.
      pool_mode: session
      # Short queries run faster, but PostgreSQL's log lacks the addresses of pooled clients.
      application_name_add_host: false    # cluster.hardening turns it on
  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21}
    lb2: {ansible_host: 10.0.0.22}
  children:
    etcd:
      hosts: {db1: {}, db2: {}, db3: {}}
    postgres:
      hosts: {db1: {}, db2: {}, db3: {}}
      vars:
        patroni:
          rto: norm
          synchronous_mode: auto    # a commit that was acknowledged survives the loss of the leader
          superuser_password: !file secrets/superuser
          replication_password: !file secrets/replication
          rewind_password: !file secrets/rewind
          restapi_password: !file secrets/restapi
        postgres:
          parameters: {max_connections: 200}
          roles:
            - {name: app, password: !file secrets/app}
            - {name: readers, nologin: true}     # for people who only read: member_of: [readers]
          databases:
            - name: app
              owner: app
              grants:
                - {to: public, database: [connect], state: absent}
                - {to: readers, database: [connect], tables: [select], sequences: [select]}
    balancers:
      hosts: {lb1: {}, lb2: {}}
      vars:
        haproxy: {statistics_password: !file secrets/statistics}
        keepalived: {virtual_ips: [10.0.0.20]}    # a free one: clients connect to it
    poolers:
      hosts: {lb1: {}, lb2: {}}    # PgBouncer, on port 6432
