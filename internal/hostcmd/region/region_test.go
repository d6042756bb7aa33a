package region

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
)

func writeFile(t *testing.T, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// serveConfig serves a dynamic configuration, and returns its URL and the CA file that verifies it.
func serveConfig(t *testing.T, config string) (url, caFile string) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, config)
	}))
	t.Cleanup(server.Close)
	caFile = t.TempDir() + "/sides.crt"
	writeFile(t, caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	return server.URL, caFile
}

func TestSuperseded(t *testing.T) {
	const (
		first   = `{"pgrun": {"region": {"partner": "milan", "epoch": 5}}}`
		later   = `{"pgrun": {"region": {"partner": "paris", "epoch": 6}}}`
		follows = `{"standby_cluster": {"host": "a"}, "pgrun": {"region": {"partner": "paris", "epoch": 6}}}`
	)
	for name, c := range map[string]struct {
		own, other         string
		marked, distrusted bool
		want               int
	}{
		"after a failover":             {own: first, other: later, want: ExitSuperseded},
		"fenced before":                {own: first, other: "down", marked: true, want: ExitSuperseded},
		"the same epoch":               {own: later, other: later},
		"restored beside its standby":  {own: first, other: follows},
		"a standby":                    {own: `{"standby_cluster": {}}`, other: later},
		"without data":                 {other: later},
		"the partner of somebody else": {own: first, other: `{"pgrun": {"region": {"partner": "rome", "epoch": 6}}}`},
		"another authority":            {own: first, other: later, distrusted: true},
	} {
		t.Run(name, func(t *testing.T) {
			data := t.TempDir()
			url, caFile := serveConfig(t, c.other)
			f := Fencing{Cluster: "paris", Data: data, Mark: data + "/fenced", Authority: caFile, Partner: []string{url}}
			if c.own != "" {
				writeFile(t, data+"/patroni.dynamic.json", []byte(c.own))
			}
			if c.marked {
				writeFile(t, f.Mark, nil)
			}
			if c.distrusted {
				writeFile(t, caFile, nil)
			}
			text, _ := json.Marshal(f)
			writeFile(t, data+"/fencing.json", text)
			if code, _ := Superseded().Run(t.Context(), []string{data + "/fencing.json"}, helper.Stdio{}); code != c.want {
				t.Errorf("exit %d, want %d", code, c.want)
			}
		})
	}
}

func TestPrimary(t *testing.T) {
	for config, want := range map[string]int{`{"standby_cluster": {"host": "a"}}`: 1, `{}`: 0, "no answer": 0} {
		url, caFile := serveConfig(t, config)
		if code, _ := Primary().Run(t.Context(), []string{caFile, url}, helper.Stdio{}); code != want {
			t.Errorf("%s: exit %d, want %d", config, code, want)
		}
	}
}

func TestResetConfiguration(t *testing.T) {
	data := t.TempDir()
	for _, name := range []string{"postgresql.base.conf", "postgresql.auto.conf"} {
		writeFile(t, data+"/"+name, []byte("archive_command = 'of the source'\n"))
	}
	if err := resetConfiguration(data); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"postgresql.conf": baseConfiguration, "postgresql.auto.conf": "", "postgresql.base.conf": "", "pg_ident.conf": "",
	} {
		if got, _ := os.ReadFile(data + "/" + name); string(got) != want {
			t.Errorf("%s has %q", name, got)
		}
	}
}
