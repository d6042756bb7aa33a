package turn

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/service/etcd/api"
	"github.com/pgrun/pgrun/runner"
)

// forReboot is the purpose of a lock that outlives its worker. Hosts that wait for the lock show it.
const forReboot = "a reboot; if that run was interrupted, run it again or wait for os.reboot_timeout"

// KeepThroughReboot moves the maintenance lock, which this host holds, to a lease that lasts for the timeout without
// renewal. Releasing the former lease then leaves the lock in place.
func KeepThroughReboot(ctx context.Context, etcd api.Client, v *runner.View, timeout time.Duration) error {
	if len(etcd.Endpoints) == 0 || groups.IsOnlyMonitor(v.Host) {
		return nil
	}
	id, err := etcd.Grant(ctx, timeout)
	if err != nil {
		return fmt.Errorf("cannot get a lease for the maintenance lock of cluster %s: %w", v.Cluster, err)
	}
	_, err = etcd.Put(ctx, queue{cluster: v.Cluster}.lockKey(), holder{v.Host.Name, forReboot}.toJSON(), id)
	return err
}

// ReleaseAfterReboot releases the lock of KeepThroughReboot, unless it has expired.
func ReleaseAfterReboot(ctx context.Context, etcd api.Client, v *runner.View) error {
	if len(etcd.Endpoints) == 0 || groups.IsOnlyMonitor(v.Host) {
		return nil
	}
	kv, _, err := etcd.Get(ctx, queue{cluster: v.Cluster}.lockKey())
	if err != nil {
		return err
	}
	if !bytes.Equal(kv.Value, holder{v.Host.Name, forReboot}.toJSON()) {
		return nil
	}
	return etcd.Revoke(ctx, kv.Lease)
}
