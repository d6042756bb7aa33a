package control

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// authority is a role that signs, and that needs a certificate on each host.
type authority struct {
	Name config.Secret `yaml:"name"`
	Key  config.Secret `yaml:"key"`
	lab  func() *lab
}

func (a *authority) Validate(*runner.View) {}

func (a *authority) ValidateSecrets(*runner.View) {}

func (a *authority) Kept() []string { return []string{"key"} }

func (a *authority) Claims(*runner.View) runner.Claims {
	return runner.Claims{Certificates: []runner.Certificate{{Purpose: "thing"}}}
}

func (a *authority) Sign(_ context.Context, v *runner.View, request runner.SigningRequest) ([]byte, error) {
	if request.Purpose != "thing" {
		return nil, errors.New("not claimed")
	}
	return []byte(v.Host.Name + " by " + a.Key.Reveal()), nil
}

func (a *authority) Actions() []runner.Action {
	return []runner.Action{{Name: "look", Do: func(context.Context, *runner.Target) error { return nil }}}
}

func (a *authority) Apply(ctx context.Context, t *runner.Target) error {
	a.lab().note("the host knows " + a.Name.Reveal() + a.Key.Reveal())
	return t.Ensure(ctx, modules.Always("certificate", modules.Change{Apply: func(ctx context.Context, _ modules.Host) error {
		certificate, err := t.Sign(ctx, runner.SigningRequest{Purpose: "thing"})
		a.lab().note(string(certificate))
		return err
	}}))
}

const signing = `
all:
  vars: {authority: {name: a public name, key: the key of the authority}}
  hosts: {db1: {ansible_host: 10.0.0.1}}
`

const applied = "- {hosts: all, roles: [authority]}\n"

func withAuthority(l *lab) runner.Registry {
	return runner.Registry{{Name: "authority", New: func() runner.Role { return &authority{lab: l.self} }}}
}

// --local behaves the same way: it runs the same code in one process.
func TestCAKeyStaysOnTheController(t *testing.T) {
	l := newLab(t)
	l.more = withAuthority(l)
	summary, problems := l.run(signing, applied, nil)
	if problems != "" || !summary.OK() {
		t.Fatalf("%s %+v %+v", problems, summary, l.events)
	}
	if want := []string{"the host knows a public name", "db1 by the key of the authority"}; !slices.Equal(l.log, want) {
		t.Errorf("got %q, want %q", l.log, want)
	}
}

func TestCheckSignsNothing(t *testing.T) {
	l := newLab(t)
	l.more = withAuthority(l)
	summary, problems := l.run(signing, applied, func(o *Options) { o.Check = true })
	if problems != "" || !summary.OK() || !summary.Changed() || len(l.log) != 1 {
		t.Errorf("%s %+v %q", problems, summary, l.log)
	}
}

// A switchover does not need the CA key.
func TestTheKeyIsReadOnlyToSign(t *testing.T) {
	l := newLab(t)
	l.more = withAuthority(l)
	without := strings.Replace(signing, "the key of the authority", "!env PGRUN_NOT_SET", 1)
	if summary, problems := l.run(without, "- {hosts: all, roles: [{role: authority, action: look}]}\n", nil); problems != "" || !summary.OK() {
		t.Errorf("an action: %s %+v", problems, summary)
	}
	if _, problems := l.run(without, applied, nil); !strings.Contains(problems, "PGRUN_NOT_SET is not set") {
		t.Errorf("a role: %s", problems)
	}
}

func TestRequestsForCertificatesAreBounded(t *testing.T) {
	long := requestFrame(wire.AskSign, `{"purpose":"`+strings.Repeat("x", 20<<10)+`"}`)
	ask, other := requestFrame(wire.AskSign, `{"purpose":"thing","request":""}`), requestFrame(wire.AskSign,
		`{"purpose":"x"}`)
	for name, c := range map[string]struct {
		inventory string
		play      string
		lines     []string
		answer    string // the last frame that the host receives about it
		cut       string
	}{
		"claimed":      {signing, applied, []string{ask}, `{"number":0},"body":`, ""},
		"not claimed":  {signing, applied, []string{other}, `"failed":"not claimed"`, ""},
		"too many":     {signing, applied, []string{ask, ask}, `{"number":0},"body":`, "more than 1 requests"},
		"long":         {signing, applied, []string{long}, "", "a request for a certificate of"},
		"nobody signs": {oneHost, onePlay, []string{ask}, "", "an unexpected request for a certificate"},
	} {
		runInSynctest(t, name, func(t *testing.T, l *lab) {
			l.more = withAuthority(l)
			heard := ""
			summary, _ := l.run(c.inventory, c.play, func(o *Options) {
				o.Transport = fakeTransport(func(h fakeWorker) {
					h.completeSetup()
					for _, line := range c.lines {
						if h.writeLine(line); h.heard.Scan() {
							heard = h.heard.Text()
						}
					}
					h.writeLine(`{"done":{}}`)
					h.readUntil("never")
				})
			})
			if !strings.Contains(heard, c.answer) || summary.OK() != (c.cut == "") {
				t.Fatalf("heard %s, %+v", heard, summary)
			}
			if last := l.events[len(l.events)-1]; c.cut != "" && (last.Failure == nil || !strings.Contains(last.Failure.Error(),
				c.cut)) {
				t.Errorf("told %+v", last.Failure)
			}
		})
	}
}
