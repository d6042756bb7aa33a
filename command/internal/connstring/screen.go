package connstring

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

// Password says where the inventory has a role's password.
type Password struct {
	// Source is "inventory", "none", or the tag of the secret: "file", "env", "vault", "command", "ssm" and so on.
	Source string `json:"source"`
	// Name is that of the file, the variable or the parameter. For other sources it is the place in the inventory.
	Name string `json:"name,omitempty"`
}

// NoPassword is the Source of a role for which the inventory has none.
const NoPassword = "none"

func (p Password) describe() string {
	switch p.Source {
	case "file":
		return "the file " + p.Name
	case "env":
		return "the environment variable " + p.Name
	case "ssm":
		return "the SSM parameter " + p.Name
	case "secretsmanager":
		return "the Secrets Manager secret " + p.Name
	case "command":
		return "the output of the command at " + p.Name
	case "vault":
		return "the inventory, encrypted, at " + p.Name
	}
	return "the inventory, at " + p.Name
}

// Screen is the answer of pgrun connect.
type Screen struct {
	Cluster   string
	IsReplica bool
	// Application equals Direct if there is no pool on the way.
	Application, Direct Target
	// Pooled is offered second if the application's address is the direct one. It has no pool if there is none to offer.
	Pooled   Target
	Driver   Driver // the zero value shows the common strings
	Password Password
	ExecLine string
	Notes    []string
}

// ChooseDriver fails if the driver could not find the right server.
func (s *Screen) ChooseDriver(d Driver) error {
	s.Driver = d
	if d.NeedsSession && s.Application.PoolMode == TransactionPool {
		s.Application = s.Direct
		s.Notes = append(s.Notes, d.Name+" cannot use a pool in transaction mode. To pool its connections, give its "+
			"database `pool_mode: session` in pgbouncer.databases.")
	}
	if !d.HasOneHost || len(s.Application.Hosts) == 1 && len(s.Direct.Hosts) == 1 {
		return nil
	}
	if s.Application.SessionAttrs != "" || s.Direct.SessionAttrs == ReadWrite {
		return fmt.Errorf("the driver %s takes only one host, but clients of %s must find the right server among "+
			"several: it needs a balancer (a host in the group balancers) with a direct port, and with a standby "+
			"cluster a DNS name that you move to the active cluster", d.Name, s.Cluster)
	}
	s.Notes = append(s.Notes, "This driver takes only one host, and fails while that host is down. Give it a DNS name "+
		"with all balancers' addresses, or a load balancer, and put that name into pki.names.")
	return nil
}

// Settings returns what the application needs, and nothing else.
func (s Screen) Settings() string {
	if s.Driver.Name == "" {
		return s.Application.URI()
	}
	return s.Driver.Settings(s.Application)
}

// Text returns the screen for people.
func (s Screen) Text() string {
	what := "writes"
	if s.IsReplica {
		what = "reads from a replica"
	}
	lines := []string{fmt.Sprintf("%s: role %s, database %s, %s", s.Cluster, s.Direct.Role, s.Direct.Database, what), ""}
	lines = append(append(append(lines, s.listAddresses()...), ""), s.Notes...)
	if s.Password.Source == NoPassword {
		lines = append(lines, "The inventory has no password for this role.")
	} else {
		lines = append(lines, "The password is in "+s.Password.describe()+"; `"+s.ExecLine+"` starts psql with it.")
	}
	if s.Driver.Name == "" {
		lines = append(lines, "--driver prints the settings for "+strings.Join(DriverNames(), ", ")+".")
	} else {
		lines = append(lines, s.Driver.Usage)
	}
	for i := range lines {
		lines[i] = ReplaceUnprintable(lines[i])
	}
	return strings.Join(lines, "\n") + "\n"
}

func (s Screen) listAddresses() []string {
	label := func(name, value string) string { return fmt.Sprintf("  %-21s%s", name, value) }
	a := s.Application
	application := []string{label("libpq, pgx, psycopg", a.URI()), label("JDBC", a.JDBC()), label(".NET", a.DotNet())}
	direct := []string{label("psql", s.Direct.Psql()), label("URI", s.Direct.URI())}
	both := append(direct[:1:1], application...)
	if s.Driver.Name != "" { // not indented, so that it can be pasted into Python or YAML
		application = strings.Split("\n"+s.Driver.Settings(a), "\n")
		direct = strings.Split("\n"+s.Driver.Settings(s.Direct), "\n")
		both = direct
	}
	if a.PoolMode == NoPool {
		return slices.Concat([]string{"Direct, without a pool, for any client:"}, both, s.listSessionPool(label))
	}
	lines := []string{"For the application, pooled by PgBouncer in " + a.PoolMode + " mode" +
		a.ifPooled(" (no SET, LISTEN, session locks or temporary tables)") + ":"}
	lines = append(append(lines, application...), "", "For migrations, dumps, LISTEN and people, direct:")
	return append(lines, direct...)
}

func (s Screen) listSessionPool(label func(name, value string) string) []string {
	if s.Pooled.PoolMode != SessionPool || s.Driver.Name != "" {
		return nil
	}
	return []string{"", "For many short connections, through PgBouncer in session mode:", label("URI", s.Pooled.URI())}
}

// ReplaceUnprintable replaces characters that would move the cursor or break the line.
func ReplaceUnprintable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

type jsonAddress struct {
	Target
	URI      string `json:"uri"`
	JDBC     string `json:"jdbc"`
	DotNet   string `json:"dotnet"`
	Settings string `json:"settings,omitempty"`
}

func (s Screen) toJSON(t Target) jsonAddress {
	address := jsonAddress{Target: t, URI: t.URI(), JDBC: t.JDBC(), DotNet: t.DotNet()}
	if s.Driver.Name != "" {
		address.Settings = s.Driver.Settings(t)
	}
	return address
}

// WriteJSON writes the screen for programs.
func (s Screen) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(struct {
		Cluster     string      `json:"cluster"`
		Role        string      `json:"role"`
		Database    string      `json:"database"`
		IsReplica   bool        `json:"replica"`
		Driver      string      `json:"driver,omitempty"`
		Application jsonAddress `json:"application"`
		Direct      jsonAddress `json:"direct"`
		CAFile      string      `json:"ca_file,omitempty"`
		Password    Password    `json:"password"`
		Notes       []string    `json:"notes,omitempty"`
	}{
		s.Cluster, s.Direct.Role, s.Direct.Database, s.IsReplica, s.Driver.Name, s.toJSON(s.Application),
		s.toJSON(s.Direct), s.Direct.CAFile, s.Password, s.Notes,
	})
}
