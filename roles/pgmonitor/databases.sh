#!/bin/sh
# Written by pgrun. Prints metrics of what only a session in each database sees. The leader
# has them for all. A database belongs to its owner, who may be hostile: the session takes none
# of his settings and functions.
set -eu
export PGAPPNAME=pgrun PGCONNECT_TIMEOUT=5 PGCLIENTENCODING=UTF8
export PGOPTIONS='-c search_path=pg_catalog -c role=none -c local_preload_libraries= -c standard_conforming_strings=on
 -c default_transaction_read_only=on -c statement_timeout=30s -c lock_timeout=2s'
ask() { PGDATABASE=$1 "$PSQL" --no-psqlrc --quiet --no-align --tuples-only --no-password "$2" </dev/null; }

[ "$(ask postgres '--command=SELECT pg_catalog.pg_is_in_recovery()')" = f ] || exit 0
ask postgres '--command=SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2' |
while IFS= read -r database; do
  ask "$database" "--file=$(dirname "$0")/databases.sql" || true
done | sort
