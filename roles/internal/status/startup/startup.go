// Package startup checks whether a member's Patroni and PostgreSQL would start.
package startup

import (
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/host/postmaster"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/patroni/health"
	"github.com/pgrun/pgrun/roles/internal/status/startcheck"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	home = "/var/lib/postgresql"
	// Passfile is where Patroni writes the passwords with which it follows the leader and rewinds.
	Passfile  = home + "/patroni.pgpass"
	socketDir = "/run/postgresql"
)

// Action returns the action platform.ActionStartable.
func Action() runner.Action {
	return startcheck.Action(func(v *runner.View) []startcheck.Checker {
		return []startcheck.Checker{startcheck.Service{
			Title: "Patroni", Unit: conf.Service(), User: pgusers.Superuser, Program: "/usr/bin/patroni",
			Package: "patroni", Config: conf.Path, TLS: pki.FolderOf(v).TLS("patroni"), HasIdentity: true,
			Parse: startcheck.YAML{Required: []string{"scope", "name", "restapi", "etcd3", "postgresql"}}.Parse,
		}, newServer(v)}
	})
}

// RepairPassfile returns the step that lets Patroni write its password file.
func RepairPassfile() modules.Module {
	own := modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o600}
	find := func(ctx context.Context, r modules.Reader) (*modules.Change, error) {
		stat, err := modules.Lookup(ctx, r, Passfile)
		if stat == nil || !stat.Mode.IsRegular() {
			return nil, err
		}
		return own.Change(Passfile, stat), nil
	}
	return modules.Func{Name: "file " + Passfile, Find: find}
}

// server is this member's PostgreSQL.
type server struct {
	postgres.Server
	// elsewhere lists the directories of its WAL and tablespaces.
	elsewhere []string
}

func newServer(v *runner.View) server {
	s := server{Server: member.Server(v), elsewhere: runner.Section[*postgres.Role](v).Locations()}
	if wal := member.Paths(v).WAL; wal != "" {
		s.elsewhere = append(s.elsewhere, wal)
	}
	return s
}

func (s server) packageName() string { return fmt.Sprint("postgresql-", s.Major) }

// Check implements startcheck.Checker.
func (s server) Check(ctx context.Context, o *runner.Observer, depth startcheck.Depth) startcheck.Result {
	p := startcheck.NewProbe(o, pgusers.Superuser)
	if p.IsMissing(ctx, s.Data+"/global/pg_control") { // a copy writes it last
		return startcheck.Result{}
	}
	running, _ := postmaster.Find(ctx, o, s.Data) // in doubt, the checks for a stopped server run too
	isRunning := running != nil && !running.IsSingleUser
	result := startcheck.Result{Title: "PostgreSQL", Unit: "postgresql", IsRunning: isRunning}
	ownsData := s.checkOwners(ctx, p)
	for _, program := range []string{"postgres", "pg_ctl", "pg_controldata"} {
		p.RequireProgram(ctx, s.Bin+"/"+program, s.packageName())
	}
	if ownsData {
		s.checkConfig(ctx, p, depth, result.IsRunning)
		s.checkDirectories(ctx, p, result.IsRunning)
	}
	if !result.IsRunning || !ownsData { // a server that cannot open its files fails already
		result.Class = runner.Finding{
			Code: fault.StartFailed, Layer: runner.LayerDatabase, Kind: runner.FaultCause, Broken: true,
			Settles: health.CatchUpTime,
		}
	}
	result.Obstacles = p.Obstacles
	return result
}

// checkOwners reports whether the server can use its data. It takes samples, since there may be millions of files.
func (s server) checkOwners(ctx context.Context, p *startcheck.Probe) bool {
	root, samples := s.Data, []string{s.Data}
	for name := range strings.FieldsSeq("global global/pg_control base pg_wal pg_xact pg_multixact pg_subtrans") {
		samples = append(samples, path.Join(s.Data, name))
	}
	if stat, _ := p.Lstat(ctx, home); stat != nil && stat.Mode.IsDir() && stat.Owner != pgusers.Superuser &&
		strings.HasPrefix(s.Data, home+"/") {
		root = home
	}
	owns := p.RequireOwner(ctx, root, samples...) && p.RequireParents(ctx, s.Data)
	for _, dir := range s.elsewhere {
		owns = p.RequireOwner(ctx, dir, dir) && p.RequireParents(ctx, dir) && owns
	}
	p.RequireWritable(ctx, Passfile, nil)
	return owns
}

func (s server) checkDirectories(ctx context.Context, p *startcheck.Probe, isRunning bool) {
	const forbidden = 0o027
	if stat, _ := p.Lstat(ctx, s.Data); stat != nil && stat.Mode.IsDir() && stat.Mode&forbidden != 0 {
		p.Add(fmt.Sprintf("the data directory %s has the mode %04o, not 0700 or 0750", s.Data, stat.Mode.Perm()), nil)
	}
	// Patroni exits if it cannot create a file beside its password file.
	p.RequireWritable(ctx, home, p.AdviseCommand("sudo install -d -o postgres -g postgres", home))
	p.RequireWritable(ctx, socketDir, p.AdviseCommand("sudo install -d -o postgres -g postgres -m 2775", socketDir))
	if !isRunning { // Patroni may be removing the data, and otherwise the log names the directory
		return
	}
	for name := range strings.FieldsSeq("pg_notify pg_replslot pg_tblspc pg_twophase") {
		if dir := path.Join(s.Data, name); p.IsMissing(ctx, dir) {
			p.Add(dir+" is missing", advice.Say("if it was empty, ").
				Add(p.AdviseCommand("sudo -u postgres mkdir -m 700", dir)))
		}
	}
}
