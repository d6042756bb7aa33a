package haproxy_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/roles/haproxy"
)

// Patroni answers /primary with 200 as soon as the member has the leader's key. Its
// PostgreSQL may be in recovery for a while yet, and clients would get "cannot execute
// INSERT in a read-only transaction".
func TestWritesWaitForThePromotion(t *testing.T) {
	c := newCluster("", "", "")
	view, _ := c.View(t, "lb1", "haproxy")
	text, err := c.Role(t, "lb1", "haproxy").(*haproxy.Role).Configuration(view)
	if err != nil {
		t.Fatal(err)
	}
	_, check, _ := strings.Cut(text, "\nbackend primary-db1\n")
	check, _, _ = strings.Cut(check, "\nbackend ")
	for _, line := range []string{"option httpchk GET /primary", "http-check expect status 200"} {
		if !strings.Contains(check, "    "+line+"\n") {
			t.Errorf("the check of db1 has no %q", line)
		}
	}
	found := regexp.MustCompile(`(?m)^ +http-check expect .* rstring '(.+primary.+)'$`).FindStringSubmatch(check)
	if found == nil {
		t.Fatal("the writes port does not look at the role")
	}
	wanted := regexp.MustCompile(found[1])
	for answer, writable := range map[string]bool{
		`{"state": "running", "postmaster_start_time": "2026-01-01", "role": "primary", "server_version": 170002}`: true,
		`{"state": "running", "postmaster_start_time": "2026-01-01", "role": "master", "server_version": 150002}`:  true, // Patroni 3
		`{"state": "running", "postmaster_start_time": "2026-01-01", "role": "replica", "server_version": 170002}`: false,
		`{"state": "unknown", "role": "promoted"}`: false, // PostgreSQL did not answer Patroni
		`{"state": "unknown", "role": "primary"}`:  true,
	} {
		if wanted.MatchString(answer) != writable {
			t.Errorf("clients may write: %t, with the answer %s", !writable, answer)
		}
	}
}
