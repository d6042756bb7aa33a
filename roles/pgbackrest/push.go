package pgbackrest

import (
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// pushPath is the program that archives WAL in several repositories. pgBackRest's own way holds
// up all of them while one is gone, and drops WAL for all when too much waits.
const pushPath = configDir + "/push-all"

//go:embed push-all.pl
var pushText string

// place is a repository as the programs take it.
type place struct {
	repository
	Number int
	Name   string // for as long as the repository exists, while its number may change
	At     string // its address and port as Perl takes them; "" for a folder
}

// Hosted reports whether the repository is on a backup host.
func (p place) Hosted() bool { return p.host.Name != "" }

// config is where the configuration for archiving to this repository alone is.
func (p place) config() string { return configDir + "/push-" + p.Name + ".conf" }

func (r *Role) places(v *runner.View) (list []place) {
	for _, p := range r.repositories(v) {
		list = append(list, place{repository: p, Number: p.number, Name: p.name(), At: r.at(p)})
	}
	return list
}

// pushes returns the repositories that a database host archives to one by one, none if there is
// only one.
func (r *Role) pushes(v *runner.View) []place {
	if list := r.places(v); v.Host.In("postgres") && len(list) > 1 {
		return list
	}
	return nil
}

// pushFiles has a configuration for each repository, and removes those of former ones: they have
// the password of the backups.
func (r *Role) pushFiles(ctx context.Context, t *runner.Target, s size) ([]modules.Module, error) {
	private := modules.Attributes{Owner: "root", Group: postgres.Superuser, Mode: 0o640}
	var files []modules.Module
	var wanted []string
	for _, p := range r.pushes(t.View) {
		wanted = append(wanted, p.config())
		files = append(files, modules.File{Path: p.config(), Content: r.pushConfiguration(t.View, s, p), Attributes: private})
	}
	dir := layoutOf(t.View).Dir()
	there, err := t.ReadDir(ctx, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, name := range there {
		path := dir + "/" + name
		if strings.HasPrefix(name, "push-") && strings.HasSuffix(name, ".conf") && !slices.Contains(wanted, path) {
			files = append(files, modules.File{Path: path, Absent: true})
		}
	}
	return files, nil
}

// pushConfiguration is that of archive-push to one repository. It sets no limit to what waits:
// pgBackRest would take dropped WAL for archived.
func (r *Role) pushConfiguration(v *runner.View, s size, p place) string {
	f := &file{}
	f.WriteString(written)
	r.global(f, v, s, lockDir+"/"+p.Name)
	f.set("archive-async", "y")
	f.set("io-timeout", 10)
	r.describe(f, v, p.repository)
	f.section(v.Cluster)
	r.servers(f, v)
	return f.String()
}
