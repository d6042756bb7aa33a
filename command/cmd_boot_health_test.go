package command

import (
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/aws/awstest"
	"github.com/pgrun/pgrun/runner"
)

func TestTheTimerLogsAFaultWhileNoRunIsDue(t *testing.T) {
	for want, arrange := range map[string]func(*booted){
		"db3 is not running":             func(b *booted) { b.ec2.SetState("i-3", "stopped") },
		"2 of 3 hosts in the group etcd": func(b *booted) { b.ec2.SetState("i-3", "terminated") },
		"is not allowed": func(b *booted) {
			b.ec2.Fail(awstest.Fault{Status: http.StatusForbidden, Code: "UnauthorizedOperation"})
		},
	} {
		t.Run(want, func(t *testing.T) {
			b := newBooted(t)
			b.ec2.Put(taggedInstance(3, "db3"))
			b.recordRun(t)
			arrange(b)
			b.runConverge(t)
			if !slices.ContainsFunc(b.health, func(e runner.Event) bool {
				return !*e.OK && e.Host != "" && strings.Contains(e.Why, want)
			}) {
				t.Errorf("%+v", b.health)
			}
		})
	}
}

func TestHealthIsLoggedAtIntervals(t *testing.T) {
	b := newBooted(t)
	for range 2 {
		if b.runConverge(t); len(b.health) != 1 {
			t.Fatalf("%+v", b.health)
		}
	}
	noError(t, os.Chtimes(b.root+"/run/pgrun/converged"+markHealth, time.Time{}, time.Now().Add(-healthInterval)))
	if b.runConverge(t); len(b.health) != 2 {
		t.Errorf("%+v", b.health)
	}
}
