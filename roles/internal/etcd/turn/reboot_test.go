package turn

import (
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestLockLastsThroughReboot(t *testing.T) {
	_, etcd := threeMembers()
	db1, _ := newTarget(t, "db1")
	db2, _ := newTarget(t, "db2")
	wantHolder := func(err error, want string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := (queue{etcd: etcd, cluster: "orders"}).currentHolder(t.Context()); err != nil || got.Host != want {
			t.Fatalf("the holder is %q (%v), want %q", got.Host, err, want)
		}
	}
	_, turn, err := takeLock(t.Context(), t, etcd, "db1")
	wantHolder(err, "db1")
	wantHolder(ReleaseAfterReboot(t.Context(), etcd, db1.View), "db1") // it has another purpose
	wantHolder(KeepThroughReboot(t.Context(), etcd, db1.View, time.Hour), "db1")
	turn.Release()
	wantHolder(ReleaseAfterReboot(t.Context(), etcd, db2.View), "db1")
	wantHolder(ReleaseAfterReboot(t.Context(), etcd, db1.View), "")
}

// A monitor host has no certificate for etcd.
func TestMonitorHostRebootsWithoutEtcd(t *testing.T) {
	_, etcd := threeMembers()
	etcd.Send = fake.New().Send
	for groups, needsEtcd := range map[string]bool{"monitor": false, "monitor backup": true} {
		v := &runner.View{Host: runner.Peer{Name: "mon1", Groups: strings.Fields(groups)}}
		kept, released := KeepThroughReboot(t.Context(), etcd, v, time.Hour), ReleaseAfterReboot(t.Context(), etcd, v)
		if (kept != nil) != needsEtcd || (released != nil) != needsEtcd {
			t.Errorf("%s: %v, %v", groups, kept, released)
		}
	}
}
