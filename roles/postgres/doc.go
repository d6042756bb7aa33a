// Package postgres installs PostgreSQL without starting the distribution's default cluster, and describes the cluster's
// settings, roles, databases and client authentication. The patroni role runs the server, and runs this role's SQL on
// the leader.
package postgres
