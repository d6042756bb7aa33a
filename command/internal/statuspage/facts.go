package statuspage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/status/details"
	"github.com/pgrun/pgrun/internal/status/observed"
	"github.com/pgrun/pgrun/internal/status/record"
	"github.com/pgrun/pgrun/runner"
)

const notKnown = "not known"

// findFact returns a cell of the tables of `pgrun status`, or "".
func (c *Cluster) findFact(host, role, name string) string {
	for i := range c.Facts {
		if e := &c.Facts[i]; e.Host == host && e.Role == role && e.Step == name {
			return e.Why
		}
	}
	return ""
}

// listValues returns the distinct values of a fact on all hosts, sorted.
func (c *Cluster) listValues(role, name string) (values []string) {
	for _, e := range c.Facts {
		if e.Role == role && e.Step == name {
			values = append(values, e.Why)
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func (c *Cluster) listDetails(host string, kind details.Kind) []details.Detail {
	return slices.DeleteFunc(slices.Clone(c.Details[host]), func(d details.Detail) bool { return d.Kind != kind })
}

func (c *Cluster) listGroup(group string) []runner.Peer {
	return slices.DeleteFunc(slices.Clone(c.Peers), func(p runner.Peer) bool { return !p.In(group) })
}

// findRecord returns a host's record of a type, or its zero value.
func findRecord[T any](c *Cluster, host string) (value T) {
	for i := range c.Records {
		if c.Records[i].Host != host {
			continue
		}
		if found, ok := record.Parse[T](c.Records[i]); ok {
			return found
		}
	}
	return value
}

// findMember returns what a member reports about itself.
func (c *Cluster) findMember(host string) observed.Member {
	for _, m := range findRecord[observed.Cluster](c, host).Members {
		if m.Name == host {
			return m
		}
	}
	return observed.Member{}
}

// listLeaders returns more than one member only in a split brain.
func (c *Cluster) listLeaders() []string {
	return slices.DeleteFunc(runner.Names(c.listGroup("postgres")), func(host string) bool {
		m := c.findMember(host)
		return !m.Primary && !m.StandbyLeader
	})
}

// Summarize returns the cluster's line in the table of all clusters.
func (c *Cluster) Summarize() []Field {
	none := "none"
	if len(c.Skipped) > 0 {
		none = "not known (--limit)"
	} else if len(c.Faults) > 0 {
		none = "none reported"
	}
	leader := cmp.Or(strings.Join(c.listLeaders(), ", "), none)
	if source := c.listValues("patroni", details.FactFollows); len(source) > 0 {
		leader += ", follows " + source[0]
	}
	fullest := notKnown
	if disks := c.ListDisks(); len(disks) > 0 {
		d := slices.MaxFunc(disks, func(a, b Disk) int { return cmp.Compare(a.Percent, b.Percent) })
		fullest = fmt.Sprintf("%d %% on %s", d.Percent, d.Host)
	}
	var due []string
	for _, e := range c.Facts {
		if e.Step == details.FactRestartDue {
			due = append(due, e.Host)
		}
	}
	backups := c.listValues("pgbackrest", details.FactLastBackup)
	slices.Reverse(backups)
	return []Field{
		{"Leader", leader},
		{"PostgreSQL", cmp.Or(strings.Join(c.listValues("patroni", details.FactPostgres), ", "), notKnown)},
		{"Last backup", cmp.Or(append(backups, none)...)},
		{"Fullest disk", fullest},
		{"Certificates expire", cmp.Or(append(c.listValues("pki", details.FactValidUntil), none)...)},
		{"Restarts due", cmp.Or(strings.Join(slices.Compact(due), ", "), none)},
	}
}

// Disk is a file system of a host.
type Disk struct {
	Host, Mount, Size, Free string
	Percent                 int // not available
}

// ListDisks returns the file systems of all hosts.
func (c *Cluster) ListDisks() (disks []Disk) {
	for _, p := range c.Peers {
		for _, d := range c.listDetails(p.Name, details.Disk) {
			used := int(100 - 100*float64(d.Free)/float64(max(d.Size, 1)))
			disks = append(disks, Disk{p.Name, d.Name, formatSize(d.Size), formatSize(d.Free), used})
		}
	}
	return disks
}

// Table has the facts of one service.
type Table struct {
	Title   string
	Columns []string
	Rows    []Row
}

// Row has the facts of one host, in the order of the columns.
type Row struct {
	Host  string
	Cells []Field
}

// ListTables returns the tables of `pgrun status`, that of the members first.
func (c *Cluster) ListTables() (tables []Table) {
	roles, columns, hosts := []string{"patroni", "etcd"}, map[string][]string{}, map[string][]string{}
	for _, e := range c.Facts {
		roles = lists.AppendNew(roles, e.Role)
		columns[e.Role], hosts[e.Role] = lists.AppendNew(columns[e.Role], e.Step), lists.AppendNew(hosts[e.Role], e.Host)
	}
	for _, role := range roles {
		t := Table{Title: spellOut(role)}
		for _, name := range columns[role] {
			t.Columns = append(t.Columns, spellOut(name))
		}
		for _, host := range hosts[role] {
			row := Row{Host: host}
			for i, name := range columns[role] {
				value := c.findFact(host, role, name)
				if name == details.FactRole {
					value = spellOut(value)
				}
				row.Cells = append(row.Cells, Field{t.Columns[i], value})
			}
			t.addRow(row)
		}
		if len(t.Rows) > 0 {
			tables = append(tables, t)
		}
	}
	return tables
}

// addRow lets hosts with equal facts share a row, so that one that differs stands out.
func (t *Table) addRow(row Row) {
	if at := slices.IndexFunc(t.Rows, func(other Row) bool { return slices.Equal(other.Cells, row.Cells) }); at >= 0 {
		t.Rows[at].Host += ", " + row.Host
		return
	}
	t.Rows = append(t.Rows, row)
}

// spellOut replaces a word of the JSON output, which cannot change, for a reader who does not know pgrun.
func spellOut(word string) string {
	return cmp.Or(map[string]string{
		"patroni": "Members", "haproxy": "HAProxy", "pgbouncer": "PgBouncer", "pgbackrest": "pgBackRest",
		"pacemaker": "Pacemaker", "pki": "Certificates", "pgmonitor": "Monitoring", "logging": "Log forwarding",
		"standby": "synchronous replica", "last trial": "last restore test", "first to end": "first to expire",
		"restorable since": "oldest backup",
	}[word], word)
}
