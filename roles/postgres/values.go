package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
)

// Actions are limited to check, which tries the server settings before anything
// is changed.
func (r *Role) Actions() []runner.Action {
	return []runner.Action{{Name: "check", Unanimous: true, Do: r.check}}
}

// check refuses settings that this host could not run with, before any host is
// changed. Where the server's program is not installed yet, Apply does it
// afterwards.
func (r *Role) check(ctx context.Context, t *runner.Target) error {
	if _, err := t.Installations(ctx); err != nil { // Debian's own cluster, or what another role finds in its way
		return err
	}
	if r.Volume != nil {
		if _, err := r.findVolume(ctx, t); err != nil {
			return err
		}
	}
	if err := r.checkStorage(ctx, t.Observer); err != nil {
		return err
	}
	c := runner.Section[*cluster.Role](t.View)
	if _, err := t.Lstat(ctx, serverProgram(r, c)); errors.Is(err, fs.ErrNotExist) {
		t.Skip(ctx, "settings that PostgreSQL takes", fmt.Sprintf("PostgreSQL %d is not installed yet", c.PostgresVersion))
		return nil
	}
	return r.refuseValues(ctx, t)
}

func serverProgram(r *Role, c *cluster.Role) string {
	return r.Paths(c.PostgresVersion, "").Bin + "/postgres"
}

// refuseValues lets the server's own program read the section's parameters,
// and compares what they ask for with the machine. Patroni would drop a value
// that is not valid, and only its log would say so; one that is too big would
// keep every member from starting again.
func (r *Role) refuseValues(ctx context.Context, t *runner.Target) error {
	c := runner.Section[*cluster.Role](t.View)
	values := withoutLocales(r.written())
	wrong, err := invalid(ctx, t, serverProgram(r, c), values)
	if err != nil {
		return err
	}
	for _, find := range []func(context.Context, *runner.Target, *cluster.Role, map[string]string) ([]string, error){r.misfits, r.unstartable} {
		if len(wrong) > 0 {
			break
		}
		if wrong, err = find(ctx, t, c, values); err != nil {
			return err
		}
	}
	if len(wrong) > 0 {
		return runner.Refuse("PostgreSQL %d could not run with these settings (postgres.parameters): %s", c.PostgresVersion, strings.Join(wrong, "; "))
	}
	return nil
}

// written are the section's parameters as PostgreSQL reads them.
func (r *Role) written() map[string]string {
	set := map[string]string{}
	for name, value := range r.Parameters {
		if value != nil {
			set[strings.ToLower(name)], _ = valueText(name, value) // Validate has reported what cannot be one
		}
	}
	return set
}

// misfits compares what is asked for with the host's memory and disk, and with the
// two segments of WAL that a server needs.
func (r *Role) misfits(ctx context.Context, t *runner.Target, c *cluster.Role, values map[string]string) ([]string, error) {
	var wrong []string
	limits := []struct {
		name  string
		unit  int64 // of what the program prints
		disk  bool
		least int64 // in that unit
	}{
		{"shared_buffers", 8 << 10, false, 0}, {"maintenance_work_mem", 1 << 10, false, 0}, {"work_mem", 1 << 10, false, 0},
		{"max_wal_size", megabyte, true, 32}, {"min_wal_size", megabyte, true, 32},
		{"wal_keep_size", megabyte, true, 0}, {"max_slot_wal_keep_size", megabyte, true, -1},
	}
	for _, limit := range limits {
		if values[limit.name] == "" {
			continue
		}
		number, err := askNumber(ctx, t, serverProgram(r, c), limit.name, values)
		if err != nil {
			return nil, err
		}
		if number < limit.least {
			wrong = append(wrong, fmt.Sprintf("%s = %s: PostgreSQL needs %d MB at least, two segments of WAL", limit.name, values[limit.name], limit.least))
		}
		have, what := t.Facts.Memory, "of memory"
		if limit.disk {
			place := r.walPlace(r.Paths(c.PostgresVersion, t.Cluster).Data)
			if have, err = diskOf(ctx, t.Observer, place); err != nil {
				return nil, err
			}
			what = "on the disk of " + place
		}
		if number*limit.unit > have/10*9 {
			wrong = append(wrong, fmt.Sprintf("%s = %s: %s has %d MB %s", limit.name, values[limit.name], t.Host.Name, have/megabyte, what))
		}
	}
	return wrong, nil
}
