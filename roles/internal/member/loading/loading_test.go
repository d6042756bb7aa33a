package loading

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/pg/scram"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/internal/reload"
	"github.com/pgrun/pgrun/roles/postgres"
)

func TestRollbackKeepsThePasswordOfTheDatabase(t *testing.T) {
	const file = "postgresql: {pg_hba: [%s], authentication: {replication: {username: replicator, password: %s}}}\n"
	for _, c := range []struct {
		stored, want                   string
		isReplica, isAcceptedElsewhere bool
	}{
		{"old", "old", true, false}, {"new", "new", true, false}, {"old", "new", true, true},
		{"old", "old", false, true}, {"new", "new", false, false},
	} {
		verifier, err := scram.NewVerifier(c.stored)
		if err != nil {
			t.Fatal(err)
		}
		h := fake.New()
		m := localMember{server: postgres.Server{Bin: "/usr/lib/postgresql/17/bin", Data: "/data",
			Socket: "/var/run/postgresql", Port: 5432, Major: 17}}
		h.Say(fmt.Sprintf(`{"is_replica": %t, "verifier": %q}`, c.isReplica, verifier), m.server.Bin+"/psql")
		text, err := m.keepPasswords(t.Context(), h, reload.Edit{Path: conf.Path, IsAcceptedElsewhere: c.isAcceptedElsewhere,
			Former: fmt.Appendf(nil, file, "good", "old"), Latest: fmt.Appendf(nil, file, "bad", "new")})
		if err != nil || strings.ReplaceAll(string(text), `"`, "") != fmt.Sprintf(file, "good", c.want) {
			t.Errorf("%+v: got %s, %v", c, text, err)
		}
	}
}

func TestManualEditsAreNoRejection(t *testing.T) {
	file, err := parseConfig([]byte("postgresql: {pg_hba: [own], parameters: {ssl: true, work_mem: 4MB}}"))
	if err != nil {
		t.Fatal(err)
	}
	state := serverState{
		BadRules: []badRule{{Line: 3, Text: "manual", Error: "invalid"}, {Line: 4, Text: "own", Error: "invalid"}},
		Entries:  []pgserver.Entry{{Name: "ssl", Text: "on"}, {Name: "work_mem", Text: "much", Error: "invalid"}},
	}
	if got := state.listOwnErrors(file); len(got) != 1 || !strings.Contains(got[0], "line 4") || !state.hasOwnTLS(file) {
		t.Errorf("got %q, own TLS: %t", got, state.hasOwnTLS(file))
	}
	state.Entries = append(state.Entries, pgserver.Entry{Name: "ssl_ciphers", Text: "manual"})
	if state.hasOwnTLS(file) {
		t.Error("a manual TLS setting counts as the inventory's")
	}
}

// The reload of Patroni's file may end just after the cluster-wide settings were sent.
func TestTLSSettingsAreJudgedByTheirOwnReload(t *testing.T) {
	since := time.Now().Add(-time.Minute)
	line := `{"timestamp":"` + since.Add(3*time.Second).UTC().Format("2006-01-02 15:04:05.000 MST") +
		`","pid":1,"error_severity":"LOG","message":%q,"backend_type":"postmaster"}` + "\n"
	failure := fmt.Sprintf(line+line, "could not set the cipher list", "SSL configuration was not reloaded")
	for _, c := range []struct {
		written, log string
		loadedAfter  int64
		want         reload.Outcome
	}{
		{"old", "", 4, reload.Pending}, {"new", "", 1, reload.Pending},
		{"new", "", 4, reload.Accepted}, {"new", failure, 4, reload.Rejected},
	} {
		h := fake.New()
		m := localMember{awaitsTLS: true, server: postgres.Server{Bin: "/usr/lib/postgresql/17/bin", Data: "/data",
			Socket: "/var/run/postgresql", Port: 5432, Major: 17}}
		h.Put(conf.Path, "{bootstrap: {dcs: {postgresql: {parameters: {ssl_ciphers: new}}}}, postgresql: {data_dir: /data}}")
		h.PutBack("/data/postgresql.conf", "log_destination = jsonlog", since.Add(2*time.Second))
		h.PutBack("/data/log/postgresql.json", c.log, time.Now())
		h.Say("", "journalctl")
		h.Say(fmt.Sprintf(`{"loaded": %d, "entries": [{"name": "ssl_ciphers", "setting": %q}]}`,
			since.Unix()+c.loadedAfter, c.written), m.server.Bin+"/psql")
		got, err := m.queryServer(t.Context(), h, since)
		if err != nil || got.Outcome != c.want || strings.Contains(got.Message, "cipher list") != (c.log != "") {
			t.Errorf("%+v: got %+v, %v", c, got, err)
		}
	}
}
