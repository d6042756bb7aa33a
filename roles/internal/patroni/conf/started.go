package conf

import (
	"context"
	"encoding/json"

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/modules"
)

// startedPath has the addresses of etcd that the running Patroni has started with. Patroni ignores a change of them on
// reload, and does not report them.
const startedPath = "/run/pgrun/patroni-etcd.json"

// startedRecord is a stored format.
type startedRecord struct {
	Invocation string         `json:"invocation"`
	Hosts      []string       `json:"hosts"`
	Format     release.Format `json:"format"`
}

// recordStartedEtcd must be called before the configuration is replaced. It records nothing if the file has changed
// since Patroni's start.
func recordStartedEtcd(ctx context.Context, h modules.Host) error {
	unit, err := h.Unit(ctx, Unit)
	if err != nil || !Runs(unit) {
		return err
	}
	file, err := h.Lstat(ctx, Path)
	if err != nil || file.ModTime.After(unit.Started) {
		return err
	}
	own, err := Read(ctx, h)
	if err != nil {
		return err
	}
	text, err := json.Marshal(startedRecord{Invocation: unit.InvocationID, Hosts: own.Etcd.Hosts})
	if err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: startedPath, Data: append(text, '\n'),
		Attributes: modules.Root(0o644)})
}

// ReadStartedEtcd returns the addresses of etcd that the running Patroni has started with, if they were recorded when
// its configuration changed.
func ReadStartedEtcd(ctx context.Context, r modules.Reader) (hosts []string, isKnown bool) {
	var record startedRecord
	if text, err := r.ReadFile(ctx, startedPath, 0); err != nil || json.Unmarshal(text, &record) != nil {
		return nil, false
	}
	unit, err := r.Unit(ctx, Unit)
	return record.Hosts, err == nil && unit.InvocationID == record.Invocation
}
