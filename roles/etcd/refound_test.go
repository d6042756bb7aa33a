package etcd

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
)

// fullDisk is a host on which no file can be written.
type fullDisk struct{ *fake.Host }

func (fullDisk) WriteFile(context.Context, modules.Content) error { return syscall.ENOSPC }

func TestEtcdKeepsRunningIfForceNewClusterCannotBeConfigured(t *testing.T) {
	m, h := &member{data: "/var/lib/etcd/orders"}, fake.New()
	h.Put(m.data+walSubdir+"/0000000000000000-0000000000000000.wal", "")
	h.Put(configPath, "name: db1\n")
	h.SetUnit(modules.Unit{Name: unit, LoadState: "loaded", ActiveState: "active"})
	if err := m.forceNewCluster(t.Context(), fullDisk{h}); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the error is %v", err)
	}
	if strings.Contains(h.Log(), "stop "+unit) {
		t.Errorf("etcd was stopped:\n%s", h.Log())
	}
}
