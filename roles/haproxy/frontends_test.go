package haproxy_test

import (
	"slices"
	"strings"
	"testing"
)

// A frontend that was stopped through HAProxy's socket accepts no clients until a reload.
func TestAFrontendThatWasStoppedIsOpened(t *testing.T) {
	for name, c := range map[string]struct{ stopped, limited, want string }{
		"stopped":            {stopped: "writes", want: "frontend writes is not open (STOP)"},
		"another":            {stopped: "synchronous", want: "frontend synchronous is not open (STOP)"},
		"the page's own":     {stopped: "statistics", want: "frontend statistics is not open"},
		"limited":            {limited: "writes", want: "frontend writes allows 1 connections, not 2000"},
		"the page's limited": {limited: "statistics", want: "frontend statistics allows 1 connections, not 100"},
	} {
		t.Run(name, func(t *testing.T) {
			in, b := newCluster("", "", "", ""), newBalancer()
			applyRole(t, in, b, false)
			b.stopped, b.limited = c.stopped, c.limited
			before := b.Log()
			steps := applyRole(t, in, b, true)
			if !slices.Contains(steps.Changed(), "frontends") || !strings.Contains(steps.String(), c.want) || b.Log() != before {
				t.Errorf("check mode told\n%s\nand did\n%s", steps, strings.TrimPrefix(b.Log(), before))
			}
			steps = applyRole(t, in, b, false)
			if done := strings.TrimPrefix(b.Log(), before); strings.Count(done, "job reload") != 1 || !strings.Contains(steps.String(), c.want) {
				t.Errorf("did\n%s\nand told\n%s", done, steps)
			}
			if again := applyRole(t, in, b, false).Changed(); len(again) != 0 {
				t.Errorf("a second run changes %q", again)
			}
		})
	}
}

// The reload for a new configuration also reopens the frontends.
func TestAStoppedFrontendAndANewConfigurationAreOneReload(t *testing.T) {
	b := newBalancer()
	applyRole(t, newCluster("", "", "", ""), b, false)
	b.stopped = "writes"
	before := b.Log()
	applyRole(t, newCluster("", "rto: fast", "rto: fast", "rto: fast"), b, false)
	if done := strings.TrimPrefix(b.Log(), before); strings.Count(done, "job reload") != 1 {
		t.Errorf("did\n%s", done)
	}
}

// This is not drift: the configuration has changed.
func TestAnotherLimitIsAReloadForItsConfiguration(t *testing.T) {
	b := newBalancer()
	applyRole(t, newCluster("", "", "", ""), b, false)
	for _, check := range []bool{true, false} {
		c := newCluster("max_connections: 3000", "", "", "")
		c.Patience = 1 // ns: the machine keeps reporting 2000
		steps, _ := c.Apply(t, "lb1", "haproxy", b, check)
		if changed := steps.Changed(); slices.Contains(changed, "frontends") || !slices.Contains(changed, "service haproxy.service") {
			t.Errorf("check %v: changed %q", check, changed)
		}
	}
}
