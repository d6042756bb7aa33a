// Package imports tests imports by logical replication: from a stand-in for RDS, and from another pgrun cluster.
//
// PGRUN_RESUME takes the directory of a lab that PGRUN_KEEP has left, and runs the chosen steps there:
//
//	PGRUN_RESUME=/tmp/pgrun-kept-1 go test -tags integration -run 'TestImport$/rollback' ./integration/tests/imports
package imports
