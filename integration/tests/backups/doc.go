// Package backups tests backups, their repositories, restores and the rollback of a restore.
package backups
