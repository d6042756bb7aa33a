package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/command/internal/connstring"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/inputfile"
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/spelling"
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const absent = "absent"

// objects are the roles and databases of the inventory.
type objects struct{ postgres.Role }

func (c Cluster) readObjects() (o objects) {
	c.decode(c.findMember(), postgres.Name, &o.Role)
	o.Databases = slices.DeleteFunc(o.Databases, func(d postgres.Database) bool { return d.State == absent })
	return o
}

func (o objects) findRole(name string) postgres.DatabaseRole {
	found, _ := lists.Find(o.Roles, func(r postgres.DatabaseRole) bool { return r.Name == name })
	return found
}

func (o objects) listLogins() (names []string) {
	for _, r := range o.Roles {
		if !r.NoLogin && r.State != absent {
			names = append(names, r.Name)
		}
	}
	return names
}

// listGroups returns a role and the roles that it is a member of, the nearest first.
func (o objects) listGroups(role string) []string {
	groups := []string{role}
	for i := 0; i < len(groups); i++ {
		for _, group := range o.findRole(groups[i]).MemberOf {
			groups = lists.AppendNew(groups, group)
		}
	}
	return groups
}

// preferRuntimeRole replaces a login that acts as the owner, and so is for migrations, by one with grants to write.
func (o objects) preferRuntimeRole(role string) string {
	if o.findRole(role).Settings["role"] == nil {
		return role
	}
	database := o.findDatabase(role)
	for _, name := range o.listLogins() {
		letsWrite := func(g postgres.Grant) bool {
			return g.State != absent && slices.Contains(g.Tables, "insert") && slices.Contains(o.listGroups(name), g.To)
		}
		for _, d := range o.Databases {
			if d.Name == database && slices.ContainsFunc(d.Grants, letsWrite) {
				return name
			}
		}
	}
	return role
}

// DescribeOtherLogins returns "" if the inventory has no other role that can log in.
func (c Cluster) DescribeOtherLogins(role string) string {
	const maxShown = 5
	others := slices.DeleteFunc(c.readObjects().listLogins(), func(name string) bool { return name == role })
	if len(others) == 0 {
		return ""
	}
	return "--role chooses another login, such as " + strings.Join(others[:min(len(others), maxShown)], ", ") + "."
}

// findDatabase returns the database that a role or its nearest group owns or has grants in, else the only one, else "".
func (o objects) findDatabase(role string) string {
	for _, group := range o.listGroups(role) {
		if at := slices.IndexFunc(o.Databases, func(d postgres.Database) bool { return d.Owner == group }); at >= 0 {
			return o.Databases[at].Name
		}
		for _, d := range o.Databases {
			if slices.ContainsFunc(d.Grants, func(g postgres.Grant) bool { return g.To == group && g.State != absent }) {
				return d.Name
			}
		}
	}
	if len(o.Databases) == 1 {
		return o.Databases[0].Name
	}
	return ""
}

// findOwner returns the first login that owns a database. After `init --from` the inventory lacks its password.
func (o objects) findOwner() string {
	for _, name := range o.listLogins() {
		if slices.ContainsFunc(o.Databases, func(d postgres.Database) bool { return d.Owner == name }) {
			return name
		}
	}
	return ""
}

// ChooseLogin fills in the defaults of a role and a database. It also accepts a role that the inventory does not list,
// such as one created by hand. The notes say why the login may fail.
func (c Cluster) ChooseLogin(role, database string) (login runner.Login, notes []string, err error) {
	o := c.readObjects()
	if role == "" {
		first, _ := c.Login("")
		role = o.preferRuntimeRole(cmp.Or(first.Role, o.findOwner()))
	}
	login, _ = c.Login(role)
	login.Role = role
	switch listed := o.findRole(login.Role); {
	case login.Role == "":
		return login, nil, errors.New("postgres.roles has no role that can log in with a password or owns a database: " +
			"name one with --role")
	case login.Role == pgusers.Superuser:
		database = cmp.Or(database, "postgres")
		notes = append(notes, "The role postgres can log in over the network only if a rule in postgres.hba names it. "+
			"On a database host, `sudo -u postgres psql` needs no rule.")
	case listed.NoLogin || listed.State == absent:
		return login, nil, fmt.Errorf("the role %s cannot log in, since postgres.roles has it with nologin or as absent: "+
			"add a role with a password and `member_of: [%[1]s]`, or name another with --role", role)
	case listed.Name == "":
		notes = append(notes, fmt.Sprintf("postgres.roles does not have the role %s%s.", login.Role,
			spelling.DidYouMean(login.Role, o.listLogins())))
	}
	known := o.DatabaseNames()
	switch database = cmp.Or(database, o.findDatabase(login.Role)); {
	case database == "" && len(known) > 0:
		notes = append(notes, "The inventory gives this role no database; --database names one, such as "+known[0]+".")
	case !slices.Contains(append(known, "postgres", ""), database):
		notes = append(notes, fmt.Sprintf("postgres.databases does not have the database %s%s.", database,
			spelling.DidYouMean(database, known)))
	}
	login.Database = cmp.Or(database, login.Database, "postgres")
	return login, notes, nil
}

// IsRejectedByPooler reports whether a pooler is on the application's way, and would not let this login in.
func (c Cluster) IsRejectedByPooler(r Request) bool {
	pooler, _ := c.findPooler(r.IsReplica)
	role := c.readObjects().findRole(r.Role)
	return pooler != nil &&
		(r.Role == pgusers.Superuser || r.Database == "postgres" || role.Superuser || role.Replication)
}

func (c Cluster) findPasswordNode(role string) (password *yaml.Node) {
	member := c.findMember()
	if member == nil {
		return nil
	}
	if role == pgusers.Superuser {
		_, password = yamlnode.Get(member.Section("patroni"), "superuser_password")
	} else if _, roles := yamlnode.Get(member.Section(postgres.Name), "roles"); roles != nil {
		for _, entry := range roles.Content {
			if _, name := yamlnode.Get(entry, "name"); name != nil && name.Value == role {
				_, password = yamlnode.Get(entry, "password")
			}
		}
	}
	return password
}

// LocatePassword reads no secret.
func (c Cluster) LocatePassword(role string) connstring.Password {
	node := c.findPasswordNode(role)
	if node == nil || node.ShortTag() == "!!null" {
		return connstring.Password{Source: connstring.NoPassword}
	}
	at := c.inv.Files.Pos(node)
	p := connstring.Password{Source: strings.TrimPrefix(node.ShortTag(), "!"), Name: fmt.Sprint(at.File, ":", at.Line)}
	switch p.Source {
	case "file":
		p.Name = inputfile.Absolute(filepath.Dir(at.File), node.Value)
	case "env", "ssm", "secretsmanager":
		p.Name = cmp.Or(node.Value, p.Name)
	case "vault", "command":
	default:
		p.Source = "inventory"
	}
	return p
}

// ReadSuperuserPassword returns patroni.superuser_password, which no runner.Login has.
func (c Cluster) ReadSuperuserPassword(ctx context.Context) (config.Secret, error) {
	node := c.findPasswordNode(pgusers.Superuser)
	if node == nil {
		return config.Secret{}, nil
	}
	const key = "patroni.superuser_password"
	resolved, err := c.inv.Files.Resolve(ctx, node, key)
	if err != nil {
		return config.Secret{}, err
	}
	var password config.Secret
	problems := &config.Problems{}
	config.Decode(c.inv.Files, resolved, &password, key, problems)
	return password, problems.Err()
}
