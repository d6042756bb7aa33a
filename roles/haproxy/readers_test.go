package haproxy_test

import (
	"regexp"
	"strings"
	"testing"
)

func TestReadersPreferAReplicaThatStreams(t *testing.T) {
	c, b := newCluster("", "", "", ""), newBalancer()
	applyRole(t, c, b, false)
	text := b.Content("/etc/haproxy/haproxy.cfg")
	for _, name := range []string{"defaults", "listen replicas", "listen asynchronous"} {
		_, section, _ := strings.Cut(text, name+"\n")
		section, _, _ = strings.Cut(section, "\n\n")
		if regexp.MustCompile(`default-server.*shutdown-sessions`).MatchString(section) {
			t.Errorf("%s cuts the sessions of a lagging replica", name)
		}
	}
	check := regexp.MustCompile(regexp.MustCompile(`rstring '("replication_state.*)'`).FindStringSubmatch(text)[1])
	for body, want := range map[string]bool{
		`{"replication_state": "streaming", "patroni": {"version": "4.0.7"}}`:           true,
		`{"replication_state": "in archive recovery", "patroni": {"version": "4.0.7"}}`: false,
		`{"replication": [{"state": "streaming"}], "patroni": {"version": "3.0.4"}}`:    false,
		`{"patroni": {"version": "3.0.2"}}`:                                             true,
	} {
		if check.MatchString(body) != want {
			t.Errorf("%s: want %t", body, want)
		}
	}
}
