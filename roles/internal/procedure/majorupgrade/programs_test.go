package majorupgrade_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/hostcmd/upgrade"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/census/censustest"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
)

// The files of a fake data directory. The catalog is a census, which names subscribed tables by their OIDs.
const pgControl, table, catalogFile = "/global/pg_control", "/base/5/16400", "/catalog"

type control struct {
	System, State       string
	Checkpoint, NextXID int
}

func newCatalog() *census.Census {
	return &census.Census{
		Databases: []census.Database{{Name: "app", AllowsConnections: true, Content: census.Content{
			Subscriptions: []census.Subscription{{Name: "feed", Enabled: true, Position: "0/500", Tables: []string{"16400"}}},
			Dictionaries:  []census.Dictionary{{Name: "words", Options: "stopwords = 'shop'"}},
			Unlogged:      []census.Unlogged{{Name: "carts", HasData: true}},
		}}},
		Roles:    []census.Role{{Name: "auditor", MemberOf: []string{"readers (NOINHERIT)"}}},
		Settings: map[string]string{"TimeZone": "UTC"},
	}
}

func (m *machine) hasFile(file string) bool {
	_, err := m.Lstat(m.world.t.Context(), file)
	return err == nil
}

func (m *machine) readControl(data string) (c control) {
	_ = json.Unmarshal([]byte(m.Content(data+pgControl)), &c) // zero without data
	return c
}

func (m *machine) putControl(data string, c control) { m.Put(data+pgControl, encodeJSON(c)) }

func (m *machine) readCatalog(data string) *census.Census {
	c := &census.Census{}
	_ = json.Unmarshal([]byte(m.Content(data+catalogFile)), c) // empty without data
	return c
}

func (m *machine) putCatalog(data string, c *census.Census) { m.Put(data+catalogFile, encodeJSON(c)) }

func (m *machine) editCatalog(data string, edit func(*census.Census)) {
	c := m.readCatalog(data)
	edit(c)
	m.putCatalog(data, c)
}

func encodeJSON[Value control | *census.Census | upgrade.Change](value Value) string {
	text, _ := json.Marshal(value)
	return string(text)
}

func (m *machine) listenPort(data string) string {
	return append(strings.Split(m.Content(data+"/postmaster.pid"), "\n"), "", "", "")[3]
}

func (m *machine) startServer(data, port string) {
	c := m.readControl(data)
	c.State = "in production"
	m.putControl(data, c)
	m.Put("/proc/7/comm", "postgres")
	m.Put(data+"/postmaster.pid", "7\n\n\n"+port+"\n\n")
}

// stopServer writes a shutdown checkpoint. A replica stops at the checkpoint in the procedure state.
func (m *machine) stopServer(data string) {
	if m.listenPort(data) == "" {
		return
	}
	c := m.readControl(data)
	c.State, c.Checkpoint = "shut down", c.Checkpoint+1
	if m.hasFile(data + "/standby.signal") {
		c.State = "shut down in recovery"
		_, _ = fmt.Sscanf(m.world.readPlan().Checkpoint, "0/%X", &c.Checkpoint)
	}
	m.putControl(data, c)
	m.Delete(data + "/postmaster.pid")
}

// runOffline starts a server outside Patroni. Unless its options disable workers, a worker applies a row.
func (m *machine) runOffline(data, options string) {
	m.startServer(data, "50432")
	if !strings.Contains(options, "-c max_worker_processes=0") {
		m.commitRow(data)
	}
}

func (m *machine) commitRow(data string) {
	c := m.readControl(data)
	c.NextXID++
	m.Put(data+table, m.Content(data+table))
	m.putControl(data, c)
}

func (m *machine) removeAll(directory string) {
	for _, name := range append(m.Tree(directory), directory) {
		m.Delete(name)
	}
}

func (m *machine) moveFiles(from, to string) {
	if stat, err := m.Lstat(m.world.t.Context(), from); err == nil {
		m.PutBack(to, m.Content(from), stat.ModTime)
		m.Delete(from)
	}
}

// optionValue returns the value of --name=value.
func optionValue(argv []string, name string) string {
	for _, arg := range slices.Backward(argv) {
		if value, is := strings.CutPrefix(arg, "--"+name+"="); is {
			return value
		}
	}
	return ""
}

func (m *machine) runProgram(c modules.Command) (string, error) {
	m.world.lock.Lock()
	defer m.world.lock.Unlock()
	argv := c.Argv
	if len(argv) > 2 && strings.HasPrefix(argv[2], "upgrade-") {
		argv = argv[2:]
	}
	if m.world.intercept != nil {
		if err := m.world.intercept(m, strings.Join(argv, " ")+" "+string(c.Stdin)); err != nil {
			return "", err
		}
	}
	switch program := path.Base(argv[0]); program {
	case "psql":
		return m.runPsql(c)
	case "pg_controldata":
		c := m.readControl(argv[1])
		return fmt.Sprintf("Database system identifier: %s\nDatabase cluster state: %s\n"+
			"Latest checkpoint location: 0/%X\nLatest checkpoint's NextXID: 0:%d\n",
			c.System, c.State, c.Checkpoint, c.NextXID), nil
	case "pg_upgrade":
		return "", m.runPgUpgrade(argv)
	case "df":
		return "Avail Mounted on\n9000000000 /\n9000000000 /\n", nil
	case "postgres":
		return "64", nil
	default:
		if strings.HasPrefix(program, "upgrade-") {
			return m.runHelper(argv)
		}
		return "", m.runTool(program, argv)
	}
}

func (m *machine) runTool(program string, argv []string) error {
	last, data := argv[len(argv)-1], optionValue(argv, "pgdata")
	switch program + " " + argv[1] {
	case "initdb --no-sync":
		m.world.serial++
		m.putControl(data, control{System: fmt.Sprint(1000 + m.world.serial), State: "shut down"})
		m.Put(data+"/superuser", optionValue(argv, "username"))
	case "pg_ctl start":
		m.runOffline(data, optionValue(argv, "options"))
	case "pg_ctl stop":
		m.stopServer(data)
	case "rm -rf":
		m.removeAll(last)
	case "tar --create":
		m.Put(optionValue(argv, "file"), m.Content(conf.Path))
	case "tar --compare":
		if m.Content(optionValue(argv, "file")) != m.Content(conf.Path) {
			return fake.Exit(1, "differs")
		}
	case "tar --extract":
		m.Put(conf.Path, m.Content(optionValue(argv, "file")))
	}
	if program == "mv" {
		m.moveFiles(argv[len(argv)-2], last)
	}
	return nil
}

// runPgUpgrade drops the slots and all subscription state except the name, as an upgrade from version 15 does.
func (m *machine) runPgUpgrade(argv []string) error {
	from, to := optionValue(argv, "old-datadir"), optionValue(argv, "new-datadir")
	switch {
	case optionValue(argv, "username") != m.Content(to+"/superuser"):
		return fake.Exit(1, "is not the install user")
	case slices.Contains(argv, "--check"):
		return nil
	case m.listenPort(from) != "":
		return fake.Exit(1, "a postmaster serves the old cluster")
	}
	m.runOffline(from, optionValue(argv, "old-options"))
	m.stopServer(from)
	m.moveFiles(from+pgControl, from+pgControl+".old")
	m.Put(to+table, m.Content(from+table))
	c := m.readCatalog(from)
	c.Slots = nil
	for _, database := range c.Databases {
		for i, s := range database.Subscriptions {
			database.Subscriptions[i] = census.Subscription{Name: s.Name}
		}
	}
	m.putCatalog(to, c)
	if !strings.Contains(optionValue(argv, "new-options"), "-c max_worker_processes=0") {
		m.Put(from+table, "rows of the new version")
	}
	if m.world.afterUpgrade != nil {
		m.world.afterUpgrade(m, to)
	}
	return nil
}

func (m *machine) runHelper(argv []string) (string, error) {
	switch argv[0] {
	case "upgrade-last-change":
		stat, err := m.Lstat(m.world.t.Context(), argv[1]+table)
		if err != nil {
			return "", err
		}
		return encodeJSON(upgrade.Change{File: table[1:], Modified: stat.ModTime}), nil
	case "upgrade-bundle":
		m.Put(upgrade.Part(argv[3], 0), m.Content(argv[2]+pgControl))
		m.Put(upgrade.Part(argv[3], 1), m.Content(argv[2]+catalogFile))
		return "2\n", nil
	case "upgrade-unbundle":
		m.Put(argv[2]+pgControl, m.Content(upgrade.Part(argv[4], 0)))
		m.Put(argv[2]+catalogFile, m.Content(upgrade.Part(argv[4], 1)))
		m.Put(argv[2]+table, m.Content(argv[1]+table))
		m.Put(argv[2]+"/standby.signal", "")
	case "upgrade-discard":
		if m.listenPort(argv[2]) != "" {
			m.world.t.Errorf("%s is deleted on %s while its server runs", argv[2], m.name)
		}
		m.removeAll(argv[2])
	}
	return "", nil
}

// findData returns the data of the server that psql connects to.
func (m *machine) findData(argv []string) (string, error) {
	port := optionValue(argv, "port")
	if i := slices.Index(argv, "-p"); i >= 0 {
		port = argv[i+1]
	}
	for _, data := range []string{oldData, newData, newData + ".upgrade/copy", newData + ".upgrade/scratch"} {
		if m.listenPort(data) != "" && m.listenPort(data) == port {
			return data, nil
		}
	}
	return "", fake.Exit(2, "no server listens on "+port)
}

var psqlVariable = regexp.MustCompile(`(?m)^\\set (\w+) '(.*)'$`)

func (m *machine) runPsql(c modules.Command) (string, error) {
	if strings.Contains(strings.Join(c.Argv, " "), "target_session_attrs") { // the probe's write
		return "1", nil
	}
	data, err := m.findData(c.Argv)
	if err != nil {
		return "", err
	}
	if output, isCensus := censustest.Answer(m.readCatalog(data), c); isCensus {
		return output, nil
	}
	switch script := string(c.Stdin); {
	case optionValue(c.Argv, "file") != "": // the dump of the schema
		m.putCatalog(data, m.readCatalog(oldData))
		m.editCatalog(data, func(c *census.Census) { c.Databases[0].Subscriptions = nil })
	case strings.Contains(script, "'template'"):
		return `{"bootstrap": {"name": "postgres", "usable": true}` + m.world.source + "}", nil
	case strings.Contains(script, "'relations'"):
		return m.world.schema, nil
	case strings.Contains(script, "'skip', subskiplsn"):
		s := m.readCatalog(data).Databases[0].Subscriptions[0]
		return fmt.Sprintf(`[{"database": "app", "name": %q, "enabled": %t, "position": %q, "tables": [{"srrelid": %q}]}]`,
			s.Name, s.Enabled, s.Position, s.Tables[0]), nil
	case strings.Contains(script, "INSERT INTO pg_catalog.pg_subscription_rel"):
		return "", m.restoreSubscription(data, script)
	case strings.Contains(script, "'external_id', roname"):
		return `[{"external_id": "loader", "remote_lsn": "1/AB"}]`, nil
	case strings.Contains(script, "pg_last_wal_replay_lsn"):
		return fmt.Sprintf(`{"replayed": %d}`, m.readReplayed()), nil
	}
	return m.answerScript(string(c.Stdin)), nil
}

// answerScript returns what the test has prepared for a script. By default, no statement fails and no list has entries.
func (m *machine) answerScript(script string) string {
	for part, answer := range m.world.answers {
		if strings.Contains(script, part) {
			return answer
		}
	}
	switch {
	case strings.Contains(script, "json_agg(datname"):
		return `["app"]`
	case strings.Contains(script, `\set ON_ERROR_STOP off`):
		return ""
	case strings.Contains(script, ":'full'"):
		return "[16400]"
	}
	return "null"
}

func (m *machine) restoreSubscription(data, script string) error {
	values := map[string]string{}
	for _, found := range psqlVariable.FindAllStringSubmatch(script, -1) {
		values[found[1]] = found[2]
	}
	var tables []struct{ Srrelid string }
	if err := json.Unmarshal([]byte(values["tables"]), &tables); err != nil {
		return err
	}
	if m.listenPort(data) != "50432" {
		return errors.New("an apply worker has started before its subscription was whole")
	}
	m.editCatalog(data, func(c *census.Census) {
		c.Databases[0].Subscriptions[0] = census.Subscription{
			Name: values["name"], Enabled: values["enabled"] == "true", Position: values["position"],
			Tables: []string{tables[0].Srrelid},
		}
	})
	return nil
}
