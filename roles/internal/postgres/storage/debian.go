package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/guard/foreign"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

var (
	confPort  = regexp.MustCompile(`(?m)^\s*port\s*=?\s*(\d+)`)
	confData  = regexp.MustCompile(`(?m)^\s*data_directory\s*=?\s*'([^']*)'`)
	confStart = regexp.MustCompile(`(?m)^\s*(\w+)`)

	// clusterName matches the names that Debian's tools accept for a cluster. Other names are ignored as unsafe: postgres
	// can create any name in /etc/postgresql, and the name appears in suggested commands that operators run as root.
	clusterName = regexp.MustCompile(`^[A-Za-z0-9_.][A-Za-z0-9_.-]*$`)
)

// debianCluster is a cluster that Debian's tools manage.
type debianCluster struct {
	version, name string
	conf          string // postgresql.conf
	running       bool
	boot          bool // starts at boot
}

// RefuseDebianCluster refuses if a cluster managed by Debian's tools uses pgrun's data directory or port. That cluster
// may hold someone's data, so pgrun neither takes it over nor stops it.
func RefuseDebianCluster(ctx context.Context, r modules.Reader, port int, data string) error {
	versions, err := clusterNames(ctx, r, "/etc/postgresql")
	if err != nil {
		return err
	}
	for _, v := range versions {
		clusters, err := clusterNames(ctx, r, "/etc/postgresql/"+v)
		if err != nil {
			return err
		}
		for _, name := range clusters {
			f := debianCluster{version: v, name: name}
			there, err := f.readState(ctx, r)
			if err != nil {
				return err
			}
			if !there {
				continue
			}
			if err := f.refuseConflict(ctx, r, port, data); err != nil {
				return err
			}
		}
	}
	return nil
}

// readState reads the cluster's configuration and state. It returns false if there is no configuration.
func (f *debianCluster) readState(ctx context.Context, r modules.Reader) (bool, error) {
	dir := "/etc/postgresql/" + f.version + "/" + f.name
	conf, err := r.ReadFile(ctx, dir+"/postgresql.conf", 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	start, err := r.ReadFile(ctx, dir+"/start.conf", 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	// Without its package, a cluster does not start, regardless of start.conf.
	_, gone := r.Lstat(ctx, "/usr/lib/postgresql/"+f.version+"/bin/postgres")
	unit, err := r.Unit(ctx, fmt.Sprintf("postgresql@%s-%s.service", f.version, f.name))
	if err != nil {
		return false, err
	}
	f.conf, f.running, f.boot = string(conf), unit.ActiveState == "active", gone == nil && startsAtBoot(string(start))
	return true, nil
}

// startsAtBoot reads start.conf as Debian's systemd generator does. The file has one word: auto (the default), manual
// or disabled.
func startsAtBoot(text string) bool {
	found := confStart.FindStringSubmatch(text)
	return found == nil || found[1] == "auto"
}

// refuseConflict refuses a cluster that uses the same data directory or port.
func (f *debianCluster) refuseConflict(ctx context.Context, r modules.Reader, port int, data string) error {
	theirs, at := 5432, "/var/lib/postgresql/"+f.version+"/"+f.name
	if value := lastValue(confPort, f.conf); value != "" {
		theirs, _ = strconv.Atoi(value)
	}
	if value := lastValue(confData, f.conf); value != "" {
		at = path.Clean(strings.TrimSpace(value))
	}
	var refusal *advice.Problem
	switch {
	case at == data:
		refusal = runner.Refusing("the Debian-managed cluster %s/%s has the data directory %s, which pgrun would use",
			f.version, f.name, data).
			Next("set a different postgres.data_dir or cluster.name")
	case (f.running || f.boot) && theirs == port:
		when := "it starts at the next boot"
		if f.running {
			when = "it is running"
		}
		refusal = runner.Refusing("the Debian-managed cluster %s/%s has port %d, which pgrun would use, and %s",
			f.version, f.name, port, when).
			Next("set a different postgres.port")
	default:
		return nil
	}
	if !foreign.IsEmpty(ctx, r, at) {
		return refusal.Next("or, " + foreign.Advice)
	}
	return refusal.Next("or, since it has no tables, remove it: `pg_dropcluster --stop %s %s`", f.version, f.name)
}

// lastValue returns the last value of a setting in conf, which is the value that takes effect.
func lastValue(setting *regexp.Regexp, conf string) string {
	found := setting.FindAllStringSubmatch(conf, -1)
	if len(found) == 0 {
		return ""
	}
	return found[len(found)-1][1]
}

// clusterNames lists the entries of a directory that could be a version or a cluster. A missing directory has none.
func clusterNames(ctx context.Context, r modules.Reader, dir string) ([]string, error) {
	list, err := listDir(ctx, r, dir)
	return slices.DeleteFunc(list, func(name string) bool { return !clusterName.MatchString(name) }), err
}
