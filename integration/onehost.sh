#!/bin/sh
# Makes THIS machine a cluster of one host, and uses it. It installs packages and changes the kernel's settings, and
# undoes nothing: run it only on a machine that is thrown away.
set -eu
if [ $# != 3 ] || [ "$(id -u)" != 0 ]; then
	echo "usage, as root on a disposable machine: $0 PGRUN pgdg|distribution POSTGRES_VERSION" >&2
	exit 2
fi
program=$(realpath "$1")
version=$3
address=$(hostname -I | cut -d' ' -f1)
cd "$(mktemp -d)"

pgrun() { "$program" "$@" -i inventory.yml --local --as db1; }

# sql PORT STATEMENTS
sql() {
	PGPASSWORD=$(cat secrets/app) psql -XAtq -c "$2" \
		"host=$address port=$1 user=app dbname=app sslmode=verify-full sslrootcert=ca.crt connect_timeout=10"
}

# expect PORT QUERY RESULT
expect() {
	got=$(sql "$1" "$2")
	[ "$got" = "$3" ] || { echo "port $1: $2 returned '$got', not '$3'" >&2; exit 1; }
}

"$program" init starter.yml </dev/null >/dev/null # for its CA and passwords
for name in backups pooler statistics; do
	(umask 077 && head -c 24 /dev/urandom | od -An -tx1 | tr -d ' \n' >"secrets/$name")
done
cat >inventory.yml <<END
all:
  vars:
    apt_repo: {source: $2}
    cluster: {name: single, postgres_version: $version, networks: [$address/32], require_backups: false}
    pki: {ca_certificate: !file ca.crt, ca_key: !file secrets/ca.key, required: true, members: true}
    patroni:
      superuser_password: !file secrets/superuser
      replication_password: !file secrets/replication
      rewind_password: !file secrets/rewind
      restapi_password: !file secrets/restapi
    postgres:
      roles: [{name: app, password: !file secrets/app}]
      databases: [{name: app, owner: app}]
    haproxy: {statistics_password: !file secrets/statistics}
    pgbouncer: {password: !file secrets/pooler}
    pgbackrest: {cipher_pass: !file secrets/backups, shared_folder: /srv/backups}
  hosts:
    db1: {ansible_host: $address}
  children:
    etcd: {hosts: {db1: {}}}
    postgres: {hosts: {db1: {}}}
    balancers: {hosts: {db1: {}}}
    poolers: {hosts: {db1: {}}}
END

mkdir /srv/backups
mount -t tmpfs none /srv/backups # a member cannot be its own backup host
pgrun site.yml
pgrun site.yml --check --diff # exits with 7 if a second run would change anything
dpkg-query --show "postgresql-$version" patroni etcd-server haproxy pgbouncer pgbackrest
expect 5432 "SELECT current_setting('server_version_num')::int / 10000" "$version"
sql 5000 "CREATE TABLE kept AS SELECT generate_series(1, 1000) AS n"
pgrun backup.yml
for port in 5432 5000 6432; do
	expect $port "SELECT sum(n) FROM kept" 500500
done
pgrun status
