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
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/backups/restorekit"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/runner"
)

// The scripts that PostgreSQL and Patroni call. The settings of running servers contain these paths.
const (
	walPath       = configDir + "/wal"
	copyPath      = configDir + "/copy-replica"
	inheritedPath = configDir + "/archive-inherited"
	vacantPath    = configDir + "/vacant"
	// settingsPath holds the cluster settings that these scripts read.
	settingsPath = configDir + "/archive.json"
)

// programFiles returns pgrun's binary and the scripts that run its helper commands. A server may call a script at any
// time, so each file comes after its dependencies and is replaced atomically by a rename.
func (r *Role) programFiles(v *runner.View, facts runner.Facts, queueMB int64) []modules.Module {
	files := append([]modules.Module{program.Install()}, r.backupScripts(v, facts)...)
	if v.Host.In(group) {
		files = append(files, scriptFile(layoutOf(v).getWALPath(), restorekit.GetWAL()))
	}
	if !v.Host.In("postgres") {
		return files
	}
	s := archive.Settings{
		Stanza: v.Cluster, Member: v.Host.Name, Data: hostInfoOf(v.Host).Data, WAL: hostInfoOf(v.Host).WAL, QueueMB: queueMB,
	}
	for _, p := range r.allRepos(v) {
		s.Repositories = append(s.Repositories, r.helperRepo(p))
	}
	if config, list := r.sourceArchive(v, facts.CPUs); config != "" {
		s.Source = &archive.Source{Stanza: v.Partner().Name, Repositories: list}
	} else if cluster.Replicates(v) { // a server that pgrun does not manage
		s.Source = &archive.Source{}
	}
	text, _ := json.MarshalIndent(s, "", "  ") // cannot fail: only strings and numbers
	files = append(files, modules.File{Path: settingsPath, Content: string(text) + "\n", Attributes: modules.Root(0o644)})
	commands := []helper.Command{archive.CopyReplica(), archive.WAL(), archive.Inherited(), archive.Vacant()}
	if r.pushRepos(v) != nil {
		commands = slices.Insert(commands, 1, archive.PushAll())
	}
	for _, called := range commands {
		line := program.Unless(1) + "exec " + program.Line(called, settingsPath, `"$@"`)
		files = append(files, scriptFile(configDir+"/"+called.Name, "#!/bin/sh\n"+fileHeader+line+"\n"))
	}
	return files
}

func scriptFile(path, text string) modules.File {
	return modules.File{Path: path, Content: text, Attributes: modules.Root(0o755)}
}

// pushRepos returns the repositories that a database host archives to, or nil if there is only one. Each gets its own
// pgBackRest process. With a single process, one unreachable repository would block the others, and a full queue would
// drop WAL for all of them.
func (r *Role) pushRepos(v *runner.View) []repository {
	if list := r.allRepos(v); v.Host.In("postgres") && len(list) > 1 {
		return list
	}
	return nil
}

// pushFiles returns one archive-push configuration per repository. It also removes the configurations of former
// repositories, because those files contain the encryption password.
func (r *Role) pushFiles(ctx context.Context, t *runner.Target, s sizing) ([]modules.Module, error) {
	private := modules.Attributes{Owner: "root", Group: pgusers.Superuser, Mode: 0o640}
	var files []modules.Module
	var wanted []string
	for _, p := range r.pushRepos(t.View) {
		path := r.helperRepo(p).Config()
		wanted = append(wanted, path)
		files = append(files, modules.File{Path: path, Content: r.renderPushConfig(t.View, s, p), Attributes: private})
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

// renderPushConfig returns the archive-push configuration for one repository. It sets no queue limit, because
// pgBackRest would treat dropped WAL as archived.
func (r *Role) renderPushConfig(v *runner.View, s sizing, p repository) string {
	f := &configFile{}
	f.WriteString(fileHeader)
	r.writeGlobal(f, v, s, lockDir+"/"+p.stableName())
	f.setOption("archive-async", "y")
	f.setOption("io-timeout", 10)
	r.writeRepo(f, v, p)
	f.startSection(v.Cluster)
	r.writePgHosts(f, v)
	return f.String()
}
