package modules_test

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/modules/moduletest"
)

// A drop-in that somebody else made can undo what pgrun's says: that the service
// is started again, and how long it may take to stop.
func TestServiceTellsOfDropInsThatPgrunDidNotWrite(t *testing.T) {
	h := etcdHost()
	own := "/etc/systemd/system/etcd.service.d/pgrun.conf"
	for _, place := range []string{
		own, "/etc/systemd/system/etcd.service.d/zz.conf", "/run/systemd/system/etcd.service.d/50-limit.conf",
		"/usr/lib/systemd/system/etcd.service.d/debian.conf", "/run/systemd/system/service.d/zzz-lxc-service.conf",
		"/etc/systemd/system/patroni.service.d/zz.conf",
	} {
		h.Put(place, "[Service]\n")
	}
	var told []string
	m := etcd()
	m.Foreign = func(place string) { told = append(told, place) }
	moduletest.Check(t, h, m)
	if len(told) > 0 {
		t.Errorf("told of %v on a unit that pgrun has no drop-in for", told)
	}
	m.Restart = append(slices.Clone(m.Restart), own)
	moduletest.Check(t, h, m)
	want := []string{"/etc/systemd/system/etcd.service.d/zz.conf", "/run/systemd/system/etcd.service.d/50-limit.conf"}
	if !slices.Equal(told, want) {
		t.Errorf("told of %v, want %v", told, want)
	}
}
