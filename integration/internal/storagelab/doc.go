// Package storagelab builds a cluster whose WAL and tablespaces have their own directories.
package storagelab
