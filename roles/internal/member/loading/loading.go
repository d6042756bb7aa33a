// Package loading verifies that Patroni, and PostgreSQL after it, have accepted a changed configuration.
package loading

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/logs/hostlog"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/postgres"
)

type localMember struct {
	server postgres.Server
	api    rest.API
	// awaitsTLS keeps an earlier reload from passing for that of new cluster-wide settings.
	awaitsTLS bool
}

// NewGuard returns the guard of this host's Patroni.
func NewGuard(server postgres.Server, api rest.API) reload.Guard {
	m := localMember{server: server, api: api}
	return reload.Guard{Title: "Patroni", Unit: conf.Service(), Proof: reload.Proof{
		Query: m.queryReload, Amend: m.keepPasswords,
		Ignores: func(e reload.Edit) bool { return conf.DiffersOnlyInBootstrap(e.Former, e.Latest) },
	}}
}

// NewTLSGuard returns a guard that waits until PostgreSQL has tried the inventory's cluster-wide TLS settings.
func NewTLSGuard(server postgres.Server, api rest.API) reload.Guard {
	m := localMember{server: server, api: api, awaitsTLS: true}
	return reload.Proof{Query: m.queryReload}.Guard("Patroni", conf.Service())
}

// configFile is part of Patroni's configuration.
type configFile struct {
	Bootstrap struct {
		DCS struct {
			PostgreSQL struct{ Parameters map[string]string }
		}
	}
	PostgreSQL struct {
		Parameters     map[string]string
		HBA            []string `yaml:"pg_hba"`
		Authentication map[string]struct{ Username, Password string }
	}
}

func parseConfig(text []byte) (f configFile, err error) {
	if yaml.Unmarshal(text, &f) != nil {
		return f, conf.ErrMalformed // the parser's error may contain a secret
	}
	return f, nil
}

// serverState is what PostgreSQL makes of its files.
type serverState struct {
	Loaded   float64          `json:"loaded"`
	BadRules []badRule        `json:"bad_rules"`
	Entries  []pgserver.Entry `json:"entries"` // those for TLS, and invalid ones
}

type badRule struct {
	Line  int    `json:"line_number"`
	Text  string `json:"text"`
	Error string `json:"error"`
}

// A rule with a type has only a warning. A setting that needs a restart has an error until then.
const readState = `SELECT pg_catalog.json_build_object(
  'loaded', extract(epoch FROM pg_catalog.pg_conf_load_time()),
  'bad_rules', (SELECT pg_catalog.json_agg(h) FROM (SELECT line_number, error, pg_catalog.split_part(
      pg_catalog.pg_read_file(pg_catalog.current_setting('hba_file')), pg_catalog.chr(10), line_number) AS text
    FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL) h),
  'entries', (SELECT pg_catalog.json_agg(e) FROM (SELECT f.name, f.setting, f.error
    FROM pg_catalog.pg_file_settings f JOIN pg_catalog.pg_settings s ON s.name OPERATOR(pg_catalog.=) f.name
    WHERE s.context OPERATOR(pg_catalog.<>) 'postmaster'
      AND (f.error IS NOT NULL OR pg_catalog.starts_with(f.name, 'ssl')) ORDER BY f.seqno) e));
`

// fileException matches the exceptions that Patroni's files cause. Others are about etcd or a connection, and pass.
var fileException = regexp.MustCompile(`^(ssl\.SSLError|PermissionError|FileNotFoundError|ValueError|KeyError|` +
	`TypeError|yaml\.\S+|\S*ConfigParseError): |^OSError: .*(already in use|Cannot assign)`)

func (m localMember) queryReload(ctx context.Context, h modules.Host, a reload.Attempt) reload.Result {
	unknown := reload.Result{Outcome: reload.Unknown}
	if a.Log.Has("Failed to reload config_file", "Exception when reloading local configuration") {
		if lines := journald.Matching(a.Log, fileException, 1); len(lines) > 0 {
			return reload.Reject(journald.Clean(lines[0]))
		}
		return reload.Result{}
	}
	// Without a server, Patroni may be cloning or waiting for etcd. The role's later steps see to that.
	if pid, err := modules.Lookup(ctx, h, m.server.Data+"/postmaster.pid"); err != nil || pid == nil || a.IsStart {
		return unknown
	}
	if !a.Log.Has("Reloading PostgreSQL configuration", "nothing to reload") {
		m.wakePatroni(ctx, h)
		return reload.Result{}
	}
	result, err := m.queryServer(ctx, h, a.Since)
	if err != nil {
		return unknown
	}
	if result.Outcome == reload.Pending {
		m.wakePatroni(ctx, h)
	}
	return result
}

func (m localMember) wakePatroni(ctx context.Context, h modules.Host) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = m.api.Wake(ctx, h) // otherwise Patroni reloads in its next HA loop
}

func (m localMember) queryServer(ctx context.Context, r modules.Reader, since time.Time) (reload.Result, error) {
	var state serverState
	if err := m.server.Query(ctx, r, "postgres", readState, nil, &state); err != nil {
		return reload.Result{}, err
	}
	text, err := r.ReadFile(ctx, conf.Path, 0)
	if err != nil {
		return reload.Result{}, err
	}
	file, err := parseConfig(text)
	if err != nil {
		return reload.Result{}, err
	}
	messages := state.listOwnErrors(file)
	if state.hasOwnTLS(file) {
		messages = append(messages, readTLSErrors(ctx, r, since)...)
	}
	if len(messages) > 0 {
		return reload.Reject(messages...), nil
	}
	if m.awaitsTLS {
		written, err := r.Lstat(ctx, m.server.Data+"/postgresql.conf")
		if err != nil || !state.hasOwnTLS(file) {
			return reload.Result{}, err
		}
		since = written.ModTime
	}
	return reload.AcceptIf(state.Loaded*1000 >= float64(since.UnixMilli())), nil
}

// listOwnErrors leaves out the errors in manual edits: failing for them would keep the run from reverting them.
func (s serverState) listOwnErrors(f configFile) (messages []string) {
	for _, rule := range s.BadRules {
		if slices.Contains(f.PostgreSQL.HBA, rule.Text) {
			messages = append(messages,
				journald.Clean(fmt.Sprintf("PostgreSQL rejects line %d of pg_hba.conf: %s", rule.Line, rule.Error)))
		}
	}
	for _, e := range s.Entries {
		if value, isOwn := f.PostgreSQL.Parameters[e.Name]; e.Error != "" && isOwn && value == e.Text {
			messages = append(messages, journald.Clean("PostgreSQL rejects "+e.Name+": "+e.Error))
		}
	}
	return messages
}

// hasOwnTLS reports whether the server's TLS settings are the inventory's. Otherwise the run has yet to change them.
func (s serverState) hasOwnTLS(f configFile) bool {
	wanted, found := map[string]string{}, map[string]string{}
	maps.Copy(wanted, f.Bootstrap.DCS.PostgreSQL.Parameters)
	maps.Copy(wanted, f.PostgreSQL.Parameters)
	for _, e := range s.Entries {
		found[e.Name] = e.Text
	}
	isOther := func(name, value string) bool { return !strings.HasPrefix(name, "ssl") || value == "" }
	maps.DeleteFunc(wanted, isOther)
	maps.DeleteFunc(found, isOther)
	return maps.EqualFunc(wanted, found, func(a, b string) bool { return rest.Meaning(a) == rest.Meaning(b) })
}

// tlsMessage matches why the postmaster could not set up TLS.
var tlsMessage = regexp.MustCompile(`^(could not (load|set|access)|private key file|check of private key|(EC)?DH)`)

// readTLSErrors reads PostgreSQL's log, since no view shows that the server has kept its former certificate.
func readTLSErrors(ctx context.Context, r modules.Reader, since time.Time) []string {
	const failure = "SSL configuration was not reloaded"
	reason := failure
	query := hostlog.Query{Services: []hostlog.Service{hostlog.Postgres}, Since: since, Routine: true, OnlyTrouble: true}
	for entry, err := range hostlog.Read(ctx, r, query) {
		switch text := entry.Message.Text; {
		case err != nil, entry.Untimed:
		case text == failure:
			return []string{journald.Clean("PostgreSQL logged: " + reason)}
		case tlsMessage.MatchString(text):
			reason = text + "; " + failure
		}
	}
	return nil
}
