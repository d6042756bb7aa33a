package postgres

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres/internal/storage"
	"github.com/pgrun/pgrun/runner"
)

// Tablespace is a folder outside the data folder in which databases and tables can be kept.
type Tablespace struct {
	// The tablespace's name.
	Name string `yaml:"name"`
	// Its folder, the same on all database hosts; pgrun makes it. It must be for this
	// tablespace alone, and lie below the mount point of its disk, as in
	// /mnt/fast/orders: a restore renames it. pgrun does not move a tablespace.
	Location string `yaml:"location" config:"folder"`
	// The role that owns the tablespace, and so may create tables in it; the default is
	// postgres. An existing tablespace is given to this role.
	Owner string `yaml:"owner"`
}

// FoldersTag is the tag in Patroni by which a member tells the leader for which tablespaces it
// has made the folders. It is their locations, with spaces between them.
const FoldersTag = "pgrun_tablespaces"

func (r *Role) validateTablespaces(v *runner.View, paths Paths) {
	taken := []string{path.Dir(paths.Data)}
	if paths.WAL != "" {
		taken = append(taken, path.Dir(paths.WAL))
	}
	for _, c := range v.Host.Claims {
		if c.Role != Name {
			taken = append(taken, c.Folders...)
		}
	}
	for i, s := range r.Tablespaces {
		key := fmt.Sprintf("tablespaces[%d]", i)
		if why := s.misnamed(r.Tablespaces[:i]); why != "" {
			v.Problem(key+".name", "%s", why)
		}
		if why := s.misplaced(taken); why != "" {
			v.Problem(key+".location", "%s", why)
		} else {
			taken = append(taken, s.Location)
		}
		switch {
		case s.Owner != "" && !validName(s.Owner):
			v.Problem(key+".owner", "%q cannot name a role", s.Owner)
		case slices.ContainsFunc(r.Roles, func(role DatabaseRole) bool { return role.Name == s.Owner && role.absent() }):
			v.Problem(key+".owner", "%s has state: absent", s.Owner)
		default:
			r.validateNamed(v, key+".owner", s.Owner)
		}
	}
}

func (s Tablespace) misnamed(before []Tablespace) string {
	switch {
	case !validName(s.Name) || strings.Contains(s.Name, "/") || strings.Trim(s.Name, ".") == "":
		// The trial of a backup names a folder after it.
		return fmt.Sprintf("%q cannot name a tablespace; it has 1 to 63 bytes, and no / or control characters", s.Name)
	case strings.HasPrefix(s.Name, "pg_"):
		return s.Name + " begins with pg_, and those names belong to PostgreSQL"
	case slices.ContainsFunc(before, func(other Tablespace) bool { return other.Name == s.Name }):
		return fmt.Sprintf("%q is listed twice", s.Name)
	}
	return ""
}

func (s Tablespace) misplaced(taken []string) string {
	if why := storage.Unfit(s.Location); why != "" {
		return why
	}
	if path.Dir(s.Location) == "/" || s.Location == storage.PackagedRoot {
		return fmt.Sprintf("%s is not for one tablespace alone: name a folder below it, as in %s",
			s.Location, path.Join(s.Location, s.Name))
	}
	if strings.Contains(s.Location, ".restored") || strings.Contains(s.Location, ".before-") {
		return s.Location + " is named like the folders that a restore makes and deletes: choose another name"
	}
	for _, other := range taken {
		if storage.Overlap(s.Location, other) {
			return fmt.Sprintf("%s overlaps %s, which has other data: name a folder beside that one", s.Location, other)
		}
	}
	return ""
}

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
func (r *Role) tablespaceSteps(t *runner.Target, server Server) []modules.Module {
	var steps []modules.Module
	for _, s := range r.Tablespaces {
		s.Owner = cmp.Or(s.Owner, Superuser)
		find := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
			return r.findTablespace(ctx, reader, t, server, s)
		}
		steps = append(steps, modules.Func{Name: "tablespace " + s.Name, Find: find})
	}
	return steps
}

func (r *Role) findTablespace(ctx context.Context, reader modules.Reader, t *runner.Target, server Server,
	s Tablespace,
) (*modules.Change, error) {
	values := map[string]string{"name": s.Name, "location": s.Location, "owner": s.Owner}
	var live liveTablespaces
	if err := server.Query(ctx, reader, "postgres", readTablespaces, values, &live); err != nil {
		return nil, err
	}
	if !live.OwnerKnown && !slices.ContainsFunc(r.Roles, func(role DatabaseRole) bool { return role.Name == s.Owner }) {
		return nil, runner.Refuse("the tablespace %s is to belong to %s, and neither the inventory nor the cluster "+
			"has such a role: write it in postgres.roles, or correct the name", s.Name, s.Owner)
	}
	i := slices.IndexFunc(live.Spaces, func(is Tablespace) bool { return is.Name == s.Name || is.Location == s.Location })
	if i < 0 {
		return s.create(ctx, reader, t, server, values)
	}
	switch is := live.Spaces[i]; {
	case is.Name != s.Name || is.Location != s.Location:
		return nil, runner.Refuse("postgres.tablespaces has %s in %s, and the cluster has %s in %s: pgrun neither moves "+
			"nor renames a tablespace. Write what the cluster has, or add a tablespace with another name and folder",
			s.Name, s.Location, is.Name, is.Location)
	case is.Owner != s.Owner:
		return server.exec("belongs to "+is.Owner, lines("owner: "+is.Owner), lines("owner: "+s.Owner), "postgres",
			`ALTER TABLESPACE :"name" OWNER TO :"owner";`, values), nil
	}
	return nil, nil
}

// create makes the tablespace when every member has said that it has the folder. A replica without
// it would stop at that record of the WAL, and not start again.
func (s Tablespace) create(ctx context.Context, r modules.Reader, t *runner.Target, server Server,
	values map[string]string,
) (*modules.Change, error) {
	if err := refuseAbsent(ctx, r, t.Observer, s.Location); err != nil {
		return nil, err
	}
	change := server.exec("is not there", "", lines("location: "+s.Location, "owner: "+s.Owner), "postgres",
		`CREATE TABLESPACE :"name" OWNER :"owner" LOCATION :'location';`, values)
	create := change.Apply
	change.Deadline = t.Patience + time.Minute
	change.Apply = func(ctx context.Context, h modules.Host) error {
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
	return change, nil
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
	return names
}

// refuseAbsent refuses a new tablespace while members that this run does not reach may lack its folder.
func refuseAbsent(ctx context.Context, r modules.Reader, o *runner.Observer, location string) error {
	absent := o.Unreached(o.Group("postgres"))
	if len(absent) == 0 {
		return nil
	}
	reached := func(name string) bool { return !slices.Contains(absent, name) }
	names := slices.DeleteFunc(without(ctx, r, o, location), reached)
	if len(names) == 0 {
		return nil
	}
	return runner.Refuse("no tablespace is created in %s: %s may lack that folder, and a replica without it stops. "+
		"Run site.yml when all database hosts can be reached, without --limit", location, strings.Join(names, ", "))
}

// refuseUnprepared refuses on the leader, before anything is changed, what create would refuse.
func (r *Role) refuseUnprepared(ctx context.Context, o *runner.Observer, data string) error {
	if len(r.Tablespaces) == 0 || len(o.Unreached(o.Group("postgres"))) == 0 {
		return nil
	}
	if n, err := rest.Of(o.Host).Node(ctx, o); err != nil || !n.TakesWrites() {
		return ctx.Err()
	}
	has, err := TablespacesOf(ctx, o, data)
	for _, location := range r.Locations() {
		if err == nil && !slices.Contains(has, location) {
			err = refuseAbsent(ctx, o, o, location)
		}
	}
	return err
}
