// Package brokenlab is a table of ways to break a cluster, and the test that every row must pass: status reports one
// fault and the impact that clients meet, site.yml names the same cause first, and the printed advice makes the cluster
// healthy with no acknowledged row lost.
//
// PGRUN_LAB=DIR keeps the lab after the test, with its inventory in DIR, and a later test with the same DIR reuses it.
// The lab is named after the last element of DIR:
//
//	PGRUN_LAB=/tmp/mine go test -v -parallel 1 -tags integration -run 'TestBroken/slot_lost' ./integration/tests/broken
//	go run ./integration/cmd/lab -name mine -dir /tmp/mine down
//
// With PGRUN_STATUS_ONLY=1 a row checks only status, and then undoes its fault. That takes about half the time.
package brokenlab
