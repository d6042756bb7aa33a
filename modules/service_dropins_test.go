package modules_test

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
)

// A foreign drop-in can override pgrun's settings, such as the restart policy and the stop timeout.
func TestServiceReportsForeignDropIns(t *testing.T) {
	h := etcdHost()
	own := "/etc/systemd/system/etcd.service.d/pgrun.conf"
	for _, place := range []string{
		own, "/etc/systemd/system/etcd.service.d/zz.conf", "/run/systemd/system/etcd.service.d/50-limit.conf",
		"/usr/lib/systemd/system/etcd.service.d/debian.conf", "/run/systemd/system/service.d/zzz-lxc-service.conf",
		"/etc/systemd/system/patroni.service.d/zz.conf", "/etc/systemd/system/etcd.service.d/pgrun_core.conf",
	} {
		h.Put(place, "[Service]\n")
	}
	var reported []string
	m := etcdService()
	m.Foreign = func(place string) { reported = append(reported, place) }
	moduletest.Check(t, h, m)
	if len(reported) > 0 {
		t.Errorf("reported %v on a unit that pgrun has no drop-in for", reported)
	}
	m.Restart = append(slices.Clone(m.Restart), own)
	moduletest.Check(t, h, m)
	want := []string{"/etc/systemd/system/etcd.service.d/zz.conf", "/run/systemd/system/etcd.service.d/50-limit.conf"}
	if !slices.Equal(reported, want) {
		t.Errorf("reported %v, want %v", reported, want)
	}
}
