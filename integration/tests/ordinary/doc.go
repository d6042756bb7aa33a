// Package ordinary checks that status raises no false alarm on a cluster in use, and stays quick on a large one.
//
// TestOrdinaryWork lasts five minutes, or as long as PGRUN_ORDINARY says. It takes PGRUN_LAB, as brokenlab does:
//
//	PGRUN_ORDINARY=1h go test -v -timeout 80m -tags integration -run TestOrdinaryWork ./integration/tests/ordinary
package ordinary
