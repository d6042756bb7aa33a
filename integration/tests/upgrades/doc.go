// Package upgrades tests major upgrades of PostgreSQL.
package upgrades
