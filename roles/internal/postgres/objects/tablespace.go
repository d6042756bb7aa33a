package objects

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// FoldersTag is the Patroni tag in which a member lists the tablespace directories that it has created, separated by
// spaces.
const FoldersTag = "pgrun_tablespaces"

// Tablespace mirrors postgres.Tablespace.
type Tablespace struct{ Name, Location, Owner string }

type liveTablespaces struct {
	Spaces     []Tablespace `json:"spaces"`
	OwnerKnown bool         `json:"owner_known"`
}

const readTablespaces = `SELECT pg_catalog.json_build_object(
  'spaces', (SELECT pg_catalog.json_agg(pg_catalog.json_build_object('Name', spcname,
    'Location', pg_catalog.pg_tablespace_location(oid), 'Owner', pg_catalog.pg_get_userbyid(spcowner)))
    FROM pg_catalog.pg_tablespace),
  'owner_known', EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname OPERATOR(pg_catalog.=) :'owner'));
`

// tablespaceSteps returns the steps for tablespaces. They must run after the role steps and before the database steps.
func (w *Wanted) tablespaceSteps(t *runner.Target, server Server) []modules.Module {
	var steps []modules.Module
	for _, s := range w.Tablespaces {
		s.Owner = cmp.Or(s.Owner, pgusers.Superuser)
		find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			return w.findTablespace(ctx, reader, t, server, s)
		}
		steps = append(steps, modules.Func{Name: "tablespace " + s.Name, Find: find})
	}
	return steps
}

func (w *Wanted) findTablespace(ctx context.Context, reader modules.Reader, t *runner.Target, server Server,
	s Tablespace,
) (*modules.Change, error) {
	values := map[string]string{"name": s.Name, "location": s.Location, "owner": s.Owner}
	var live liveTablespaces
	if err := server.Query(ctx, reader, "postgres", readTablespaces, values, &live); err != nil {
		return nil, err
	}
	if !live.OwnerKnown && !hasRole(w.Roles, s.Owner) {
		return nil, noSuchRole("the tablespace "+s.Name+" should be owned by", s.Owner)
	}
	i := slices.IndexFunc(live.Spaces, func(existing Tablespace) bool {
		return existing.Name == s.Name ||
			existing.Location == s.Location
	})
	if i < 0 {
		return s.createChange(ctx, reader, t, server, values)
	}
	switch existing := live.Spaces[i]; {
	case existing.Name != s.Name || existing.Location != s.Location:
		return nil, runner.Refusing("postgres.tablespaces has %s in %s, but the cluster has %s in %s",
			s.Name, s.Location, existing.Name, existing.Location).Because("pgrun neither moves nor renames a tablespace").
			Next("change the inventory to match the cluster").Next("or add a tablespace with another name and directory")
	case existing.Owner != s.Owner:
		shown := describeNewOwner("tablespace "+s.Name, "belongs to "+existing.Owner, existing.Owner, s.Owner)
		return sqlChange(server, shown, "postgres",
			`ALTER TABLESPACE :"name" OWNER TO :"owner";`, values), nil
	}
	return nil, nil
}

// createChange creates the tablespace once every member reports that it has the directory. A replica without the
// directory would stop when it replays CREATE TABLESPACE, and could not start again.
//
// Bounded: each member makes an empty directory.
func (s Tablespace) createChange(ctx context.Context, r modules.Reader, t *runner.Target, server Server,
	values map[string]string,
) (*modules.Change, error) {
	if err := RefuseUnreached(ctx, r, t.Observer, s.Location); err != nil {
		return nil, err
	}
	shown := description{
		label:   modules.VerbCreate.Of("tablespace " + s.Name + " in " + s.Location),
		summary: "does not exist", after: joinLines("location: "+s.Location, "owner: "+s.Owner),
	}
	made := sqlChange(server, shown, "postgres",
		`CREATE TABLESPACE :"name" OWNER :"owner" LOCATION :'location';`, values)
	create := made.Apply
	made.Deadline = t.Patience + time.Minute
	made.Apply = func(ctx context.Context, h modules.Host) error {
		met := func(ctx context.Context, r modules.Reader) (string, error) {
			if names := membersLackingDir(ctx, r, t.Observer, s.Location); len(names) > 0 {
				return "not yet confirmed by " + strings.Join(names, ", "), nil
			}
			return "", nil
		}
		wait := modules.Until{Name: "all members have " + s.Location, Deadline: t.Patience, Met: met}
		if err := modules.Wait(ctx, h, wait); err != nil {
			return modules.Hint(err, "the tablespace was not created, since a replica without its directory would stop; give "+
				"all database hosts the same postgres.tablespaces, and run site.yml on all of them")
		}
		return create(ctx, h)
	}
	return made, nil
}

// membersLackingDir returns the other members that do not report having a tablespace's directory.
func membersLackingDir(ctx context.Context, r modules.Reader, o *runner.Observer, location string) []string {
	var names []string
	nodes := rest.TakeSnapshot(ctx, r, o.Group("postgres")).Nodes
	for _, p := range o.Group("postgres") {
		has, _ := nodes[p.Name].Tags[FoldersTag].(string)
		if p.Name != o.Host.Name && !slices.Contains(strings.Fields(has), location) {
			names = append(names, p.Name)
		}
	}
	// a standby cluster's member that is down gets the directory when site.yml starts it
	for _, member := range rest.OtherSide(ctx, r, o.View) {
		if has, _ := member.Node.Tags[FoldersTag].(string); !slices.Contains(strings.Fields(has), location) {
			names = append(names, member.Name)
		}
	}
	return names
}

// RefuseUnreached refuses a new tablespace while members outside this run may lack the tablespace's directory.
func RefuseUnreached(ctx context.Context, r modules.Reader, o *runner.Observer, location string) error {
	absent := o.Unreached(o.Group("postgres"))
	if len(absent) == 0 {
		return nil
	}
	reached := func(name string) bool { return !slices.Contains(absent, name) }
	names := slices.DeleteFunc(membersLackingDir(ctx, r, o, location), reached)
	if len(names) == 0 {
		return nil
	}
	return runner.Refusing("refusing to create a tablespace in %s", location).
		Because("%s may lack that directory, and a replica without it stops when it replays CREATE TABLESPACE",
			strings.Join(names, ", ")).
		Next("run site.yml when all database hosts can be reached, without --limit")
}
