package patroni_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
)

// fakeServer simulates the settings of PostgreSQL under Patroni: it runs with what its files contained when it last
// loaded them.
type fakeServer struct {
	*machine
	system map[string]string // postgresql.auto.conf
	edited string            // a line at the end of postgresql.conf: "name = value"
	drops  string            // a setting whose value Patroni leaves out
	waits  string            // a setting that keeps its old value until a restart
	config patroniConfig     // as it was loaded
	slow   int               // queries before Patroni reads the settings; -1 is never
	lag    int               // queries before Patroni has reloaded
	read   map[string]any    // the settings that Patroni has read, where it is slow
	newer  map[string]string // files that changed in the second of the last load or later, and when
	brief  int               // queries before those files are loaded
}

// loaded is when the server last loaded its files, in seconds.
const loaded = 1763752000.25

type patroniConfig struct {
	Name, Scope string
	Tags        map[string]any
	PostgreSQL  struct {
		Listen     string
		DataDir    string `yaml:"data_dir"`
		Parameters map[string]string
		HBA        []string `yaml:"pg_hba"`
	}
}

// runLoop is one loop of Patroni: it reads the settings in etcd, writes
// postgresql.conf, and then what it has read.
func (s *fakeServer) runLoop() {
	text, err := json.Marshal(s.settings)
	if err == nil {
		s.read = nil
		err = json.Unmarshal(text, &s.read)
	}
	if err != nil {
		s.t.Error(err)
	}
	s.Put(s.config.PostgreSQL.DataDir+"/patroni.dynamic.json", string(text))
}

// loadConfig is what Patroni 4 does at a start or reload. It writes pg_hba.conf. It
// writes postgresql.conf if something else runs, or if a setting with a dot
// changes.
func (s *fakeServer) loadConfig() {
	clear(s.newer)
	dotted := func(name, _ string) bool { return !strings.Contains(name, ".") }
	before := maps.Clone(s.config.PostgreSQL.Parameters)
	s.config = patroniConfig{}
	if err := yaml.Unmarshal([]byte(s.Content("/etc/patroni/config.yml")), &s.config); err != nil {
		s.t.Error(err)
	}
	after := maps.Clone(s.config.PostgreSQL.Parameters)
	maps.DeleteFunc(before, dotted)
	maps.DeleteFunc(after, dotted)
	name, _, _ := strings.Cut(s.edited, " = ")
	if _, known := s.postgresqlConf()[name]; known || !maps.Equal(before, after) {
		s.edited = ""
	}
	s.runLoop()
	s.Put(s.config.PostgreSQL.DataDir+"/pg_hba.conf", "# by Patroni\n"+strings.Join(s.config.PostgreSQL.HBA, "\n")+"\n")
}

func (s *fakeServer) tags(name string) string {
	if s.config.Tags == nil || s.config.Name != name {
		return "null"
	}
	text, err := json.Marshal(s.config.Tags)
	if err != nil {
		s.t.Error(err)
	}
	return string(text)
}

// postgresqlConf is postgresql.conf.
func (s *fakeServer) postgresqlConf() map[string]string {
	all := map[string]string{"cluster_name": s.config.Scope}
	i := strings.LastIndex(s.config.PostgreSQL.Listen, ":")
	if i > 0 {
		all["listen_addresses"], all["port"] = s.config.PostgreSQL.Listen[:i], s.config.PostgreSQL.Listen[i+1:]
	}
	shared := s.settings
	if s.slow != 0 {
		shared = s.read
	}
	server, _ := shared["postgresql"].(map[string]any)
	parameters, _ := server["parameters"].(map[string]any)
	for name, value := range parameters {
		if value != nil && name != s.drops {
			all[name] = fmt.Sprint(value)
		}
	}
	maps.Copy(all, s.config.PostgreSQL.Parameters)
	return all
}

func (s *fakeServer) liveSettings() (string, error) {
	if s.slow > 0 {
		if s.slow--; s.slow == 0 {
			s.runLoop()
		}
	}
	if s.lag > 0 {
		if s.lag--; s.lag == 0 {
			s.loadConfig()
		}
	}
	if s.brief > 0 {
		if s.brief--; s.brief == 0 {
			clear(s.newer)
		}
	}
	live := pgserver.Live{HBA: []pgserver.Wrong{}, Loaded: loaded, Newer: slices.Sorted(maps.Keys(s.newer))}
	running := s.postgresqlConf()
	add := func(file, name, value string) {
		running[name] = value
		live.Entries = append(live.Entries, pgserver.Entry{
			File: s.config.PostgreSQL.DataDir + "/" + file, Line: len(live.Entries) + 1, Name: name, Text: value,
		})
	}
	for _, name := range slices.Sorted(maps.Keys(running)) {
		add("postgresql.conf", name, running[name])
	}
	for line := range strings.Lines(s.edited) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), " = ")
		add("postgresql.conf", name, value)
	}
	for _, name := range slices.Sorted(maps.Keys(s.system)) {
		add("postgresql.auto.conf", name, s.system[name])
	}
	if s.drops != "" {
		running[s.drops] = "its default"
	}
	from := func(name string) string {
		if _, ok := s.system[name]; ok {
			return s.config.PostgreSQL.DataDir + "/postgresql.auto.conf"
		}
		return s.config.PostgreSQL.DataDir + "/postgresql.conf"
	}
	for name, value := range running {
		row := pgserver.Setting{Name: name, Type: "not modelled", Context: "sighup", Reset: value, Shown: value,
			Source: "configuration file", File: from(name)}
		if strings.HasSuffix(name, "_command") || strings.Contains(name, ".") || name == "search_path" {
			row.Type = "string"
		}
		if name == s.waits {
			row.Context, row.Reset, row.PendingRestart = "postmaster", "what it was", true
		}
		live.Rows = append(live.Rows, row)
	}
	text, err := json.Marshal(live)
	return string(text), err
}

// printValue prints a value as it is given, except for one that has two spellings here.
func (s *fakeServer) printValue(c modules.Command) (string, error) {
	_, quoted, _ := strings.Cut(strings.TrimSpace(string(c.Stdin)), " = ")
	return strings.ReplaceAll(strings.Trim(quoted, "'"), "4096MB", "4GB") + "\n", nil
}

// resetSettings removes what ALTER SYSTEM RESET names from postgresql.auto.conf.
func (s *fakeServer) resetSettings(script string) {
	for line := range strings.Lines(script) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), `\set n`); ok {
			_, name, _ := strings.Cut(value, " '")
			delete(s.system, strings.TrimSuffix(name, "'"))
		}
	}
}

// statFiles returns when the files changed.
func (s *fakeServer) statFiles(c modules.Command) (string, error) {
	var text strings.Builder
	for name, at := range s.newer {
		if slices.Contains(c.Argv, name) {
			text.WriteString(at + " " + name + "\n")
		}
	}
	return text.String(), nil
}
