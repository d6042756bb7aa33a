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

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

var (
	confPort  = regexp.MustCompile(`(?m)^\s*port\s*=?\s*(\d+)`)
	confData  = regexp.MustCompile(`(?m)^\s*data_directory\s*=?\s*'([^']*)'`)
	confStart = regexp.MustCompile(`(?m)^\s*(\w+)`)

	// clusterName is what Debian's tools take for a cluster. The folder belongs to
	// postgres, and operators paste commands with the name as root.
	clusterName = regexp.MustCompile(`^[A-Za-z0-9_.][A-Za-z0-9_.-]*$`)
)

// debianCluster is a cluster that Debian's tools manage.
type debianCluster struct {
	version, name string
	conf          string // postgresql.conf
	running       bool
	boot          bool // starts with the host
}

// RefuseDebianCluster refuses where a cluster that Debian's tools manage has our
// data folder, or takes our port. It may hold someone's data: pgrun neither
// takes it over nor stops it.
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
			there, err := f.read(ctx, r)
			if err != nil {
				return err
			}
			if !there {
				continue
			}
			if err := f.refused(port, data); err != nil {
				return err
			}
		}
	}
	return nil
}

// read looks at the cluster; without a configuration it is not a cluster.
func (f *debianCluster) read(ctx context.Context, r modules.Reader) (bool, error) {
	folder := "/etc/postgresql/" + f.version + "/" + f.name
	conf, err := r.ReadFile(ctx, folder+"/postgresql.conf", 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	start, err := r.ReadFile(ctx, folder+"/start.conf", 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	// Without its package a cluster does not start, whatever start.conf says.
	_, gone := r.Lstat(ctx, "/usr/lib/postgresql/"+f.version+"/bin/postgres")
	unit, err := r.Unit(ctx, fmt.Sprintf("postgresql@%s-%s.service", f.version, f.name))
	if err != nil {
		return false, err
	}
	f.conf, f.running, f.boot = string(conf), unit.ActiveState == "active", gone == nil && startsAtBoot(string(start))
	return true, nil
}

// startsAtBoot reads start.conf as Debian's generator of units does: its one
// word is auto, manual or disabled, and auto is the default.
func startsAtBoot(text string) bool {
	found := confStart.FindStringSubmatch(text)
	return found == nil || found[1] == "auto"
}

// refused says why the cluster is in the way.
func (f *debianCluster) refused(port int, data string) error {
	theirs, at := 5432, "/var/lib/postgresql/"+f.version+"/"+f.name
	if value := lastValue(confPort, f.conf); value != "" {
		theirs, _ = strconv.Atoi(value)
	}
	if value := lastValue(confData, f.conf); value != "" {
		at = path.Clean(strings.TrimSpace(value))
	}
	switch {
	case at == data:
		return runner.Refusing("the cluster %s/%s of Debian's own has the data folder %s, which pgrun would use",
			f.version, f.name, data).
			Next("give pgrun another postgres.data_dir or cluster.name").
			Next("or, where its data is not needed, remove it with pg_dropcluster --stop %s %s", f.version, f.name)
	case (f.running || f.boot) && theirs == port:
		when := "it starts at the next boot"
		if f.running {
			when = "it runs"
		}
		return runner.Refusing("the cluster %s/%s of Debian's own has port %d, which pgrun would use, and %s",
			f.version, f.name, port, when).
			Next("give pgrun another postgres.port").
			Next("or stop it for good: `systemctl stop postgresql@%[1]s-%[2]s`, "+
				"and the word manual in /etc/postgresql/%[1]s/%[2]s/start.conf", f.version, f.name)
	}
	return nil
}

// lastValue is a setting's value: the last one counts.
func lastValue(setting *regexp.Regexp, conf string) string {
	found := setting.FindAllStringSubmatch(conf, -1)
	if len(found) == 0 {
		return ""
	}
	return found[len(found)-1][1]
}

// clusterNames lists what can be a version or a cluster in a folder; one that is
// not there is empty.
func clusterNames(ctx context.Context, r modules.Reader, folder string) ([]string, error) {
	list, err := entries(ctx, r, folder)
	return slices.DeleteFunc(list, func(name string) bool { return !clusterName.MatchString(name) }), err
}
