package objects

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/runner"
)

// FoldersTag is the tag in Patroni by which a member tells the leader for which tablespaces it
// has made the folders. It is their locations, with spaces between them.
const FoldersTag = "pgrun_tablespaces"

// Tablespace is postgres.Tablespace.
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

// tablespaceSteps come after the roles and before the databases.
func (w *Wanted) tablespaceSteps(t *runner.Target, server Server) []modules.Module {
	var steps []modules.Module
	for _, s := range w.Tablespaces {
		s.Owner = cmp.Or(s.Owner, Superuser)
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
	if !live.OwnerKnown && !has(w.Roles, s.Owner) {
		return nil, noSuchRole("the tablespace "+s.Name+" is to belong to", s.Owner)
	}
	i := slices.IndexFunc(live.Spaces, func(is Tablespace) bool { return is.Name == s.Name || is.Location == s.Location })
	if i < 0 {
		return s.create(ctx, reader, t, server, values)
	}
	switch is := live.Spaces[i]; {
	case is.Name != s.Name || is.Location != s.Location:
		return nil, runner.Refusing("postgres.tablespaces has %s in %s, and the cluster has %s in %s",
			s.Name, s.Location, is.Name, is.Location).Because("pgrun neither moves nor renames a tablespace").
			Next("write what the cluster has").Next("or add a tablespace with another name and folder")
	case is.Owner != s.Owner:
		return change(server, "belongs to "+is.Owner, lines("owner: "+is.Owner), lines("owner: "+s.Owner), "postgres",
			`ALTER TABLESPACE :"name" OWNER TO :"owner";`, values), nil
	}
	return nil, nil
}

// create makes the tablespace when every member has said that it has the folder. A replica without
// it would stop at that record of the WAL, and not start again.
func (s Tablespace) create(ctx context.Context, r modules.Reader, t *runner.Target, server Server,
	values map[string]string,
) (*modules.Change, error) {
	if err := RefuseUnreached(ctx, r, t.Observer, s.Location); err != nil {
		return nil, err
	}
	made := change(server, "is not there", "", lines("location: "+s.Location, "owner: "+s.Owner), "postgres",
		`CREATE TABLESPACE :"name" OWNER :"owner" LOCATION :'location';`, values)
	create := made.Apply
	made.Deadline = t.Patience + time.Minute
	made.Apply = func(ctx context.Context, h modules.Host) error {
		met := func(ctx context.Context, r modules.Reader) (string, error) {
			if names := without(ctx, r, t.Observer, s.Location); len(names) > 0 {
				return "no word of it from " + strings.Join(names, ", "), nil
			}
			return "", nil
		}
		wait := modules.Until{Name: "all members have " + s.Location, Deadline: t.Patience, Met: met}
		if err := modules.Wait(ctx, h, wait); err != nil {
			return modules.Hint(err, "the tablespace was not created, since a replica without its folder would stop: "+
				"give all database hosts the same postgres.tablespaces, and run site.yml on all of them")
		}
		return create(ctx, h)
	}
	return made, nil
}

// without names the other members that do not say that they have the folder of a tablespace.
func without(ctx context.Context, r modules.Reader, o *runner.Observer, location string) []string {
	var names []string
	nodes := rest.TakeSnapshot(ctx, r, o.Group("postgres")).Nodes
	for _, p := range o.Group("postgres") {
		has, _ := nodes[p.Name].Tags[FoldersTag].(string)
		if p.Name != o.Host.Name && !slices.Contains(strings.Fields(has), location) {
			names = append(names, p.Name)
		}
	}
	for _, told := range rest.OtherSide(ctx, r, o.View) { // a standby that is down gets the folder when site.yml starts it
		if has, _ := told.Node.Tags[FoldersTag].(string); !slices.Contains(strings.Fields(has), location) {
			names = append(names, told.Name)
		}
	}
	return names
}

// RefuseUnreached refuses a new tablespace while members that this run does not reach may lack its folder.
func RefuseUnreached(ctx context.Context, r modules.Reader, o *runner.Observer, location string) error {
	absent := o.Unreached(o.Group("postgres"))
	if len(absent) == 0 {
		return nil
	}
	reached := func(name string) bool { return !slices.Contains(absent, name) }
	names := slices.DeleteFunc(without(ctx, r, o, location), reached)
	if len(names) == 0 {
		return nil
	}
	return runner.Refusing("no tablespace is created in %s", location).
		Because("%s may lack that folder, and a replica without it stops", strings.Join(names, ", ")).
		Next("run site.yml when all database hosts can be reached, without --limit")
}
