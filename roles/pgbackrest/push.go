package pgbackrest

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/archive"
	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pgbackrest/restore"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// The programs that PostgreSQL and Patroni call. Their paths are in the settings of running servers.
const (
	walPath       = configDir + "/wal"
	copyPath      = configDir + "/copy-replica"
	inheritedPath = configDir + "/archive-inherited"
	vacantPath    = configDir + "/vacant"
	// settingsPath has what they know of the cluster.
	settingsPath = configDir + "/archive.json"
)

// programs are pgrun's binary and the scripts that run its verbs. A server may call one at any moment, so each file
// comes after those that it needs, and is replaced by a rename.
func (r *Role) programs(v *runner.View, queueMB int64) []modules.Module {
	files := append([]modules.Module{program.Install()}, r.backupPrograms(v)...)
	if v.Host.In(group) {
		files = append(files, script(layoutOf(v).getPath(), restore.GetWAL))
	}
	if !v.Host.In("postgres") {
		return files
	}
	s := archive.Settings{
		Stanza: v.Cluster, Member: v.Host.Name, Data: told(v.Host).Data, WAL: told(v.Host).WAL, QueueMB: queueMB,
	}
	for _, p := range r.repositories(v) {
		s.Repositories = append(s.Repositories, r.forVerbs(p))
	}
	if config, list := r.sourceArchive(v); config != "" {
		s.Source = &archive.Source{Stanza: v.Partner().Name, Repositories: list}
	} else if cluster.Replicates(v) { // a server that pgrun does not manage
		s.Source = &archive.Source{}
	}
	text, _ := json.MarshalIndent(s, "", "  ") // of strings and numbers
	files = append(files, modules.File{Path: settingsPath, Content: string(text) + "\n", Attributes: modules.Root(0o644)})
	verbs := []helper.Command{archive.CopyReplica(), archive.WAL(), archive.Inherited(), archive.Vacant()}
	if r.pushes(v) != nil {
		verbs = slices.Insert(verbs, 1, archive.PushAll())
	}
	for _, called := range verbs {
		line := program.Unless(1) + "exec " + program.Line(called, settingsPath, `"$@"`)
		files = append(files, script(configDir+"/"+called.Name, "#!/bin/sh\n"+written+line+"\n"))
	}
	return files
}

func script(path, text string) modules.File {
	return modules.File{Path: path, Content: text, Attributes: modules.Root(0o755)}
}

// pushes returns the repositories that a database host archives to one by one, none if there is only one. pgBackRest's
// own way holds up all of them while one is gone, and drops WAL for all when too much waits.
func (r *Role) pushes(v *runner.View) []repository {
	if list := r.repositories(v); v.Host.In("postgres") && len(list) > 1 {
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
		path := r.forVerbs(p).Config()
		wanted = append(wanted, path)
		files = append(files, modules.File{Path: path, Content: r.pushConfiguration(t.View, s, p), Attributes: private})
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
func (r *Role) pushConfiguration(v *runner.View, s size, p repository) string {
	f := &file{}
	f.WriteString(written)
	r.global(f, v, s, lockDir+"/"+p.name())
	f.set("archive-async", "y")
	f.set("io-timeout", 10)
	r.describe(f, v, p)
	f.section(v.Cluster)
	r.servers(f, v)
	return f.String()
}
