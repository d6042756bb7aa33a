package repo

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// The second repository is newer than the backup's cluster. The third has that cluster under another number.
func TestHaving(t *testing.T) {
	var s Stanza
	text := `{"backup":[{"label":"a","database":{"id":1,"repo-key":1}}],"db":[
		{"id":1,"repo-key":1,"system-id":71},{"id":2,"repo-key":1,"system-id":72},{"id":1,"repo-key":2,"system-id":72},{"id":3,"repo-key":3,"system-id":71}]}`
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(s.Having(s.Backups[0])); got != "[1 3]" {
		t.Errorf("%s", got)
	}
}

func TestReadable(t *testing.T) {
	for status, want := range map[string]string{
		`{"code":0,"message":"ok"}`:                 "",
		`{"code":2,"message":"no valid backups"}`:   "",
		`{"code":99,"message":"[CryptoError] bad"}`: "pgbackrest.cipher_pass",
		`{"code":99,"message":"[HostConnect] gone"}`: "the repository cannot be read: gone (repo2 in " +
			"/etc/pgbackrest/pgbackrest.conf): make the repository available again",
	} {
		var s Stanza
		if err := json.Unmarshal([]byte(`{"repo":[{"key":1,"status":{"code":0}},{"key":2,"status":`+status+`}]}`), &s); err != nil {
			t.Fatal(err)
		}
		if err := s.Readable(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", status, err, want)
		}
	}
}

// A bucket may have another cluster's backups under the same name.
func TestPrefer(t *testing.T) {
	var s Stanza
	if err := json.Unmarshal([]byte(`{"db":[{"id":1,"repo-key":1,"system-id":7},{"id":1,"repo-key":2,"system-id":8}],
		"backup":[{"label":"own","database":{"id":1,"repo-key":1}},{"label":"newer","database":{"id":1,"repo-key":2}}]}`), &s); err != nil {
		t.Fatal(err)
	}
	for system, want := range map[string]string{"7": "own", "8": "newer", "9": "own newer", "": "own newer"} {
		var labels []string
		for _, b := range s.Prefer(system).Backups {
			labels = append(labels, b.Label)
		}
		if got := strings.Join(labels, " "); got != want {
			t.Errorf("%q: %s, want %s", system, got, want)
		}
	}
}
