// Package clients tests what clients get on each port: logins by certificate and LDAP, and reads from replicas.
package clients
