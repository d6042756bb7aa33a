//go:build integration

package integration

import (
	"testing"
	"time"
)

// repointFails has the leader fail to write pgBackRest's configuration, after pg_upgrade.
func (u *upgrading) repointFails(t *testing.T) {
	const config = "/etc/pgbackrest/pgbackrest.conf"
	w, leader := u.write(t, "repointed"), u.leader(t)
	on(t, leader, "mount", "--bind", config, config) // no file can take its place
	r := u.run(t).says(t, "PostgreSQL "+u.from+" serves again with nothing lost: "+leader.Name+": ")
	on(t, leader, "umount", config)
	if r.code == 0 {
		t.Fatal("pgBackRest's step failed, and the run did not")
	}
	w.flows(t, time.Minute)
	w.end(t, "failed upgrade", 2*time.Minute)
	u.serves(t, u.from, "1000")
}
