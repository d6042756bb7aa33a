package rest_test

import (
	"encoding/json"
	"errors"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/base/neterr"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const base = "http://10.0.0.11:8008"

func api(t *testing.T) rest.API {
	address, err := runner.ParseAddress(base)
	if err != nil {
		t.Fatal(err)
	}
	return rest.API{Member: "db1", Address: address, Password: config.NewSecret("secret")}
}

// Each version describes the same cluster differently: db1 is the leader, db2 streams and db3 does not.
func TestVersions(t *testing.T) {
	for version, c := range map[string]struct{ cluster, node string }{
		"3.0": {
			`{"members":[{"name":"db1","role":"leader","state":"running"},{"name":"db2","role":"sync_standby","state":"running","lag":0},{"name":"db3","role":"replica","state":"running","lag":"unknown"}]}`,
			`{"state":"running","role":"master","replication":[{"application_name":"db2","state":"streaming"},{"application_name":"db3","state":"catchup"}]}`,
		},
		"4.0": {
			`{"members":[{"name":"db1","role":"leader","state":"running"},{"name":"db2","role":"quorum_standby","state":"streaming","lag":0},{"name":"db3","role":"replica","state":"in archive recovery","lag":"unknown"}]}`,
			`{"state":"running","role":"primary","replication":[{"application_name":"db2","state":"streaming"}]}`,
		},
	} {
		h := fake.New()
		h.Serve("GET", base+"/cluster", 200, c.cluster)
		h.Serve("GET", base+"/patroni", 503, c.node)
		cluster, err := api(t).Cluster(t.Context(), h)
		node, nodeErr := api(t).Node(t.Context(), h)
		if err != nil || nodeErr != nil || cluster.Leader() != "db1" || !node.TakesWrites() || !node.Up() {
			t.Errorf("%s: %+v, %v; %+v, %v", version, cluster, err, node, nodeErr)
			continue
		}
		two, three := cluster.Members[1], cluster.Members[2]
		if !two.Streams(node.Senders) || !two.Synchronous() || two.Lag != 0 || three.Streams(node.Senders) || three.Synchronous() || three.Lag != -1 {
			t.Errorf("%s: %+v", version, cluster)
		}
	}
}

// After a restart of etcd, Patroni may leave a request waiting although it answers later ones at once.
func TestClusterIsReadBesideAForgottenRequest(t *testing.T) {
	for name, c := range map[string]struct{ isFirstServed, isSecondServed bool }{
		"forgotten": {isSecondServed: true}, "slow": {isFirstServed: true}, "without etcd": {},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, began := fake.New(), time.Now()
			h.Handle("GET", base+"/cluster", func(r modules.Request) (*modules.Response, error) {
				isServed := c.isSecondServed
				if time.Since(began) == 0 {
					time.Sleep(r.Deadline)
					isServed = c.isFirstServed
				}
				if !isServed {
					return nil, &neterr.NoAnswerError{Within: r.Deadline}
				}
				return &modules.Response{Status: 200, Body: []byte(`{"members":[{"name":"db1","role":"leader"}]}`)}, nil
			})
			cluster, err := api(t).Cluster(t.Context(), h)
			isRead := c.isFirstServed || c.isSecondServed
			if (err == nil) != isRead || (cluster.Leader() == "db1") != isRead || time.Since(began) > rest.Deadline {
				t.Errorf("%s: after %s, %+v, %v", name, time.Since(began), cluster, err)
			}
		})
	}
}

func TestAPortThatReopens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, began := fake.New(), time.Now()
		h.Handle("GET", base+"/patroni", func(modules.Request) (*modules.Response, error) {
			if time.Since(began) < 300*time.Millisecond {
				return nil, &net.OpError{Op: "read", Err: os.NewSyscallError("read", syscall.ECONNRESET)}
			}
			return &modules.Response{Status: 200, Body: []byte(`{"state":"running"}`)}, nil
		})
		if n, err := api(t).Node(t.Context(), h); err != nil || !n.Up() {
			t.Errorf("%+v, %v", n, err)
		}
	})
}

func TestAPasswordThatIsNotLoadedYet(t *testing.T) {
	for counts, want := range map[time.Duration]string{15 * time.Second: "", time.Hour: "POST /restart of db1: the password was refused"} {
		synctest.Test(t, func(t *testing.T) {
			h, began := fake.New(), time.Now()
			h.Handle("POST", base+"/restart", func(r modules.Request) (*modules.Response, error) {
				if r.User != rest.User || r.Password != "secret" || time.Since(began) < counts {
					return &modules.Response{Status: 401}, nil
				}
				return &modules.Response{Status: 200}, nil
			})
			err := api(t).Restart(t.Context(), h)
			if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
				t.Errorf("%v, want %q", err, want)
			}
		})
	}
}

// Patroni does one thing at a time, and refuses the others meanwhile. A server that it
// is starting has to be restarted all the same.
func TestARestartWhilePatroniIsBusy(t *testing.T) {
	for ends, want := range map[time.Duration]string{20 * time.Second: "",
		time.Hour: "restarting PostgreSQL: Patroni returned 503: restarting after failure already in progress"} {
		synctest.Test(t, func(t *testing.T) {
			h, began := fake.New(), time.Now()
			h.Handle("POST", base+"/restart", func(modules.Request) (*modules.Response, error) {
				if time.Since(began) < ends {
					return &modules.Response{Status: 503, Body: []byte("restarting after failure already in progress")}, nil
				}
				return &modules.Response{Status: 200}, nil
			})
			err := api(t).Restart(t.Context(), h)
			if want == "" && err != nil || want != "" && (err == nil || err.Error() != want) {
				t.Errorf("%v, want %q", err, want)
			}
		})
	}
}

// Someone else changes a setting between the read and the patch.
func TestSettingsThatSomebodyElseChanges(t *testing.T) {
	h, live := fake.New(), `{"ttl":30}`
	h.Handle("GET", base+"/config", func(modules.Request) (*modules.Response, error) {
		return &modules.Response{Status: 200, Body: []byte(live)}, nil
	})
	h.Handle("PATCH", base+"/config", func(modules.Request) (*modules.Response, error) {
		live = `{"ttl":40}`
		return &modules.Response{Status: 409, Body: []byte("<html>")}, nil
	})
	var seen []string
	patch := func(live map[string]any) map[string]any {
		seen = append(seen, live["ttl"].(json.Number).String())
		return map[string]any{"ttl": 20}
	}
	err := api(t).UpdateConfig(t.Context(), h, patch)
	var refused *rest.Refusal
	if !errors.As(err, &refused) || err.Error() != "changing the settings: Patroni could not write to etcd, which may have no quorum (409)" || strings.Join(seen, " ") != "30 40 40" {
		t.Errorf("%v after %q", err, seen)
	}
}

// PostgreSQL keeps a setting marked that was changed and changed back.
func TestARevertedSettingNeedsNoRestart(t *testing.T) {
	const reverted, changed = `"huge_pages":{"old_value":"try","new_value":"try"}`, `"max_connections":{"old_value":"100","new_value":"200"}`
	for reason, want := range map[string]bool{
		`,"pending_restart_reason":{` + reverted + `}`:                 false,
		`,"pending_restart_reason":{` + reverted + `,` + changed + `}`: true,
		"": true, // Patroni 3
	} {
		h := fake.New()
		h.Serve("GET", base+"/patroni", 200, `{"state":"running","pending_restart":true`+reason+`}`)
		if node, err := api(t).Node(t.Context(), h); err != nil || node.PendingRestart != want {
			t.Errorf("%s: %+v, %v", reason, node, err)
		}
	}
}

// Patroni finds db3 unfit, and promotes no replica unless one is named.
func TestASwitchoverToWhicheverIsFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := fake.New()
		var asked []string
		h.Serve("GET", base+"/cluster", 200, `{"members":[{"name":"db1","role":"leader","state":"running"}]}`)
		h.Handle("POST", base+"/switchover", func(r modules.Request) (*modules.Response, error) {
			asked = append(asked, string(r.Body))
			if strings.Contains(string(r.Body), `"db2"`) {
				return &modules.Response{Status: 200}, nil
			}
			return &modules.Response{Status: 503, Body: []byte("Switchover failed")}, nil
		})
		err := api(t).Switchover(t.Context(), h, "db1", []string{"db2", "db3"})
		if got := strings.Join(asked, " "); err != nil || got != `{"leader":"db1"} {"candidate":"db2","leader":"db1"}` {
			t.Errorf("%v after %s", err, got)
		}
	})
}

// slowPatroni accepts the first switchover and stops waiting for it after 20 s. db2 leads after the given time.
func slowPatroni(takes time.Duration) *fake.Host {
	h, began := fake.New(), time.Now()
	h.Handle("GET", base+"/cluster", func(modules.Request) (*modules.Response, error) {
		leader := "db1"
		if time.Since(began) >= takes {
			leader = "db2"
		}
		return &modules.Response{Status: 200, Body: []byte(`{"members":[{"name":"` + leader + `","role":"leader"}]}`)}, nil
	})
	h.Handle("POST", base+"/switchover", func(modules.Request) (*modules.Response, error) {
		if time.Since(began) > 0 {
			return &modules.Response{Status: 412, Body: []byte("no good candidates have been found")}, nil
		}
		time.Sleep(20 * time.Second)
		return &modules.Response{Status: 503, Body: []byte("Switchover status unknown")}, nil
	})
	return h
}

func TestASlowSwitchoverIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := api(t).Switchover(t.Context(), slowPatroni(time.Minute), "db1", []string{"db2"}); err != nil {
			t.Error(err)
		}
	})
}

func TestAnUnfinishedSwitchoverMayStillHappen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := api(t).Switchover(t.Context(), slowPatroni(time.Hour), "db1", []string{"db2"})
		if err == nil {
			t.Fatal("no error, although db1 still leads")
		}
		if !strings.Contains(err.Error(), "may still") {
			t.Errorf("the error hides that Patroni has accepted the switchover: %v", err)
		}
	})
}
