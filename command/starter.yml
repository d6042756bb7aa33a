# pgrun's inventory, in Ansible's YAML form. Nearly every key has a default;
# hosts and passwords have none. `pgrun role NAME` prints a role's keys.
#
#   pgrun inventory -i inventory.yml --graph    # who is in which group
#   pgrun site.yml -i inventory.yml --check     # what would change
#   pgrun site.yml -i inventory.yml             # do it
#
# If SSH does not know the hosts yet, add --accept-new-host-keys to the first run.
all:
  vars:
    # How to reach the hosts: Ansible's variables; ~/.ssh/config also applies.
    # Log in by key or agent; if sudo wants a password, add -K.
    ansible_user: admin

    cluster:
      name: main
      postgres_version: 17
      networks: [10.0.0.0/16]        # from where clients may connect

    # This CA signs the servers' certificates. Clients get ca.crt, and connect
    # with sslmode=verify-full sslrootcert=ca.crt. The key stays on this machine.
    pki:
      ca_certificate: !file ca.crt
      ca_key: !file secrets/ca.key
      required: true                 # clients must use TLS; most drivers do so by themselves
      members: true                  # only members get into etcd

    # A secret is !env NAME, !file PATH or !command [pass, show, db/superuser].
    # `pgrun init` has generated those in secrets/.
    patroni:
      rto: norm                      # how soon a lost leader is replaced: fast, norm, safe, wide
      # With three database hosts a commit waits for one synchronous replica, so that
      # losing a host loses no acknowledged commit. "off" saves the round trip, but a
      # failover may then lose the last seconds of commits.
      synchronous_mode: auto         # quorum with Patroni 4, on before it
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    haproxy:
      statistics_password: !file secrets/statistics
    pgbouncer:
      password: !file secrets/pooler
      # session: each client has a server connection to itself, and a switchover ends it.
      # transaction: thousands of clients share a few connections, but a SET passes to other
      # clients. On balancers, they wait through a switchover. See docs/connecting.md#applications.
      pool_mode: session
      # Short queries run faster, but PostgreSQL's log lacks the addresses of pooled clients.
      application_name_add_host: false    # cluster.hardening turns it on
    # This key encrypts the backups: keep a copy of secrets/backups in another place.
    pgbackrest:
      cipher_pass: !file secrets/backups
    pgmonitor:                       # only used if the group monitor has a host
      password: !file secrets/monitor
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]

  hosts:
    db1: {ansible_host: 10.0.0.11}
    db2: {ansible_host: 10.0.0.12}
    db3: {ansible_host: 10.0.0.13}
    lb1: {ansible_host: 10.0.0.21}

  children:
    # An odd number: 3 members survive the loss of 1, 5 that of 2.
    etcd:
      hosts: {"db[1:3]": {}}
    # The cluster decides which of them is the leader.
    postgres:
      hosts: {"db[1:3]": {}}
    # Where clients connect: port 5000 writes, 5001 reads.
    balancers:
      hosts: {lb1: {}}
    # PgBouncer accepts writes on port 6432. Its clients wait while pgrun changes the leader,
    # instead of getting errors, and many of them share few connections.
    poolers:
      hosts: {lb1: {}}
    # Keeps backups of 14 days and all WAL since, so that the cluster can be restored to any
    # point in that period. Put a host there; the cluster works without it too.
    backup:
      hosts: {}
