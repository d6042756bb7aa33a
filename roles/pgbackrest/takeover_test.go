package pgbackrest_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/runner"
)

// formerHosts simulates the hosts 10.0.9.* and their archive.
type formerHosts struct {
	dial     error         // nil if their port is open
	scope    string        // their Patroni's scope, or "" if it does not respond
	state    string        // further fields of its response
	archived time.Duration // how long ago their last WAL arrived
	next     time.Duration // when more arrives, 0 for never
}

func (f formerHosts) simulate(h *fake.Host) {
	began := time.Now()
	h.Handle("*", "tcp://10.0.9.*", func(modules.Request) (*modules.Response, error) {
		return &modules.Response{}, f.dial
	})
	h.Handle("GET", "https://10.0.9.*", func(modules.Request) (*modules.Response, error) {
		if f.scope == "" {
			return nil, syscall.ECONNREFUSED
		}
		return &modules.Response{Status: 200, Body: []byte(`{` + f.state + `"patroni":{"scope":"` + f.scope + `"}}`)}, nil
	})
	h.Answer(func(c modules.Command) (string, error) {
		last := began.Add(-f.archived)
		if f.next > 0 && time.Since(began) >= f.next {
			last = began.Add(f.next)
		}
		var files []string
		for segment := 3; segment < 10 && slices.Contains(c.Argv, "--output=json"); segment++ {
			files = append(files, fmt.Sprintf(`"00000001%016X-a.zst":{"time":%d}`, segment, last.Unix()))
		}
		return "{" + strings.Join(files, ",") + "}", nil
	}, "pgbackrest", "repo-ls")
}

var errFirewalled = &neterr.NoAnswerError{Within: time.Second}

func TestBackupHostOfARunningCluster(t *testing.T) {
	for name, x := range map[string]struct {
		formerHosts
		keepsOne bool
		moved    bool // the hosts of the inventory have the data
		refusal  string
		waits    time.Duration
	}{
		"they answer":             {refusal: "still respond (10.0.9.11, 10.0.9.12)"},
		"only Patroni answers":    {formerHosts: formerHosts{dial: errFirewalled, scope: "orders"}, refusal: "still respond"},
		"one host is replaced":    {keepsOne: true},
		"another cluster's hosts": {formerHosts: formerHosts{scope: "stock"}},
		"lost a moment ago":       {formerHosts: formerHosts{dial: syscall.EHOSTUNREACH}},
		"stopped a moment ago":    {formerHosts: formerHosts{dial: syscall.ECONNREFUSED}},
		"silent for long":         {formerHosts: formerHosts{dial: errFirewalled, archived: time.Hour}},
		"silent since a moment": {formerHosts: formerHosts{dial: errFirewalled, archived: time.Minute},
			waits: 5 * time.Minute},
		"a clock that is ahead": {formerHosts: formerHosts{dial: errFirewalled, archived: -time.Hour},
			waits: 6 * time.Minute},
		"the new hosts archive": {formerHosts: formerHosts{dial: errFirewalled, next: time.Minute}, moved: true},
		"both have the data":    {moved: true, refusal: "still respond"},
		"behind a firewall": {
			formerHosts: formerHosts{dial: errFirewalled, next: 4 * time.Minute}, refusal: "still arrives",
			waits: 4 * time.Minute,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _, h := restoreFixture(t, "")
			c.Hosts[0].Address, c.Hosts[1].Address = "10.0.9.11", "10.0.9.12"
			if steps, err := c.Apply(t, "backup1", "pgbackrest", h, false); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
			if c.Hosts[0].Address = "10.0.0.11"; !x.keepsOne {
				c.Hosts[1].Address = "10.0.0.12"
			}
			if h.Say(full, "pgbackrest", "info"); x.moved {
				makeLeader(h, time.Hour)
			}
			x.simulate(h)
			began := time.Now()
			target, _ := c.Target(t, "backup1", "pgbackrest", h, false)
			wantRefusal(t, name, runCheckAction(t, c, "backup1", target), x.refusal)
			if waited := time.Since(began); (waited - x.waits).Abs() > 10*time.Second {
				t.Errorf("%s: waited %s, want %s", name, waited, x.waits)
			}
			x.simulate(h)
			_, err := c.Apply(t, "backup1", "pgbackrest", h, false) // as in a playbook without the checks
			wantRefusal(t, name, err, x.refusal)
			kept := strings.Contains(h.Content("/etc/pgbackrest/pgbackrest.conf"), "10.0.9.11")
			if kept != (x.refusal != "") {
				t.Errorf("%s: the configuration has the former hosts: %t", name, kept)
			}
		})
	}
}

// wantRefusal expects a refusal containing text, or no error if text is "".
func wantRefusal(t *testing.T, name string, err error, text string) {
	t.Helper()
	if text == "" {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		return
	}
	if !runner.IsRefused(err) {
		t.Errorf("%s: %v, want a refusal", name, err)
		return
	}
	if !strings.Contains(err.Error(), text) {
		t.Errorf("%s: %v, want %q", name, err, text)
	}
}

// newHosts returns a host that bootstrapped an empty cluster ten minutes ago and has copied a backup of the former
// hosts.
func newHosts(t *testing.T, former formerHosts) *restoreHost {
	r := newRestoreHost(t, map[string]string{"latest": "true"})
	r.presentSystem = fmt.Sprint(time.Now().Add(-10*time.Minute).Unix() << 32)
	r.Put(restoredData+"/pg_hba.conf", "host all rewind_user 10.0.9.11/32 scram-sha-256\n"+
		"hostssl all rewind_user 10.0.9.21/32 scram-sha-256\nhost all rewind_user 10.0.0.12/32 scram-sha-256\n")
	former.simulate(r.Host)
	return r
}

func TestRestoreOfARunningCluster(t *testing.T) {
	const gone = syscall.EHOSTUNREACH
	for name, x := range map[string]struct {
		formerHosts
		ignore, refusal string
		waits           time.Duration
	}{
		"it answers":                    {refusal: "still respond (10.0.9.11)"},
		"its address is another host's": {formerHosts: formerHosts{archived: time.Hour}, ignore: "former-hosts"},
		"the override of another risk":  {ignore: "faults", refusal: "with -e ignore=faults,former-hosts"},
		"its primary, overridden": {
			formerHosts: formerHosts{scope: "orders", state: `"role":"primary",`, archived: time.Hour},
			ignore:      "former-hosts", refusal: "as a primary",
		},
		"its streaming replica, overridden": {
			formerHosts: formerHosts{scope: "orders", state: `"replication_state":"streaming",`, archived: time.Hour},
			ignore:      "former-hosts", refusal: "as a primary",
		},
		"a replica without a leader, overridden": {
			formerHosts: formerHosts{scope: "orders", state: `"role":"replica",`, archived: time.Hour},
			ignore:      "former-hosts",
		},
		"it cannot be identified but archives, overridden": {
			formerHosts: formerHosts{next: 4 * time.Minute}, ignore: "former-hosts", refusal: "still arrives",
			waits: 4 * time.Minute,
		},
		"lost before the new hosts began": {formerHosts: formerHosts{dial: gone, archived: 11 * time.Minute}},
		"lost since then": {
			formerHosts: formerHosts{dial: gone, archived: time.Minute}, waits: 5 * time.Minute,
		},
		"it archives from elsewhere": {
			formerHosts: formerHosts{dial: gone, next: time.Minute}, refusal: "still arrives", waits: time.Minute,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, began := newHosts(t, x.formerHosts), time.Now()
			r.cluster.Given["ignore"] = x.ignore
			err := r.runActions("prepare")
			wantRefusal(t, name, err, x.refusal)
			if x.ignore == "former-hosts" && err == nil {
				r.wantReported("accepted by -e ignore=former-hosts", "still respond (10.0.9.11)")
			}
			if x.ignore == "former-hosts" && strings.Contains(fmt.Sprint(err), "ignore=") {
				t.Errorf("%s: an override is offered in vain: %v", name, err)
			}
			if waited := time.Since(began); (waited - x.waits).Abs() > 10*time.Second {
				t.Errorf("%s: waited %s, want %s", name, waited, x.waits)
			}
		})
	}
}

// On a real clock, the second simulation's archive may be a second newer, which means that WAL still arrives.
func TestRestoreListsAllRisksBeforeOneOffer(t *testing.T) {
	synctest.Test(t, checkAllRisksAreListed)
}

func checkAllRisksAreListed(t *testing.T) {
	r := newHosts(t, formerHosts{dial: syscall.EHOSTUNREACH, archived: time.Hour})
	r.restored.Databases[0].Dictionaries = []census.Dictionary{{Name: "ours", Options: "stopwords = 'ours'"}}
	if err := r.runActions("prepare"); err != nil {
		t.Fatal(err)
	}
	r.stopServer()
	formerHosts{archived: time.Hour}.simulate(r.Host)
	err := r.runActions("end-recovery", "check-restored")
	for _, text := range []string{"still respond", stopwords, "-e ignore=former-hosts,faults"} {
		wantRefusal(t, "no override", err, text)
	}
	r.cluster.Given["ignore"] = "faults"
	wantRefusal(t, "one override", r.runActions("restore"), "still respond")
	r.cluster.Given["ignore"] = "former-hosts,faults"
	wantRefusal(t, "both overrides", r.runActions("check-restored"), "")
	r.wantReported("accepted by -e ignore=former-hosts", "accepted by -e ignore=faults", stopwords)
}

// WAL that arrives during the replay is missing from the restored data, and shows that its cluster runs.
func TestRestoreOfAClusterThatComesBack(t *testing.T) {
	for _, comesBack := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newHosts(t, formerHosts{dial: syscall.EHOSTUNREACH, archived: time.Hour, next: time.Minute})
			if err := r.runActions("prepare"); err != nil {
				t.Fatal(err)
			}
			if comesBack {
				time.Sleep(time.Hour)
			}
			r.stopServer()
			err := r.runActions("end-recovery", "restore")
			if r.isReplaced() == comesBack || comesBack && r.Content(restoredData+".copied") != "" {
				t.Errorf("comes back: %t: %v\n%s", comesBack, err, r.Log())
			}
		})
	}
}
