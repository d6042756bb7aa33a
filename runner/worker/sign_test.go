package worker

import (
	"context"
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pgrun/pgrun/internal/run/wire"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// certificateRole returns a role with a step that needs a certificate.
func certificateRole(got *[]byte) *scripted {
	return &scripted{apply: func(ctx context.Context, t *runner.Target) error {
		return t.Ensure(ctx, modules.Always("certificate", modules.Change{Summary: "absent", Apply: func(ctx context.Context, _ modules.Host) (err error) {
			*got, err = t.Sign(ctx, runner.SigningRequest{Purpose: "postgres", Request: []byte("request")})
			return err
		}}))
	}}
}

func TestCertificateComesInAFrame(t *testing.T) {
	for name, c := range map[string]struct {
		answer wire.Request
		want   string
	}{
		"signed":  {wire.Request{Answer: &wire.Answer{Number: 1}, Body: []byte("certificate")}, ""},
		"refused": {wire.Request{Answer: &wire.Answer{Number: 1, Failed: "not yours"}}, "not yours"},
	} {
		t.Run(name, func(t *testing.T) {
			var got []byte
			b := startBench(t, certificateRole(&got), filepath.Join(t.TempDir(), "lock"), time.Minute)
			b.setup(false)
			b.send(wire.Request{Answer: &wire.Answer{Number: 1, Failed: "an answer that nobody asked for"}})
			b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"scripted"}}})
			var asked runner.SigningRequest
			question := b.receive()
			if err := json.Unmarshal(question.Body, &asked); err != nil {
				t.Fatal(err)
			}
			if question.Ask != wire.AskSign || asked.Purpose != "postgres" || string(asked.Request) != "request" {
				t.Fatalf("asked %+v", asked)
			}
			b.send(c.answer)
			failure := b.receive().Done.Failure
			if c.want == "" && (failure != nil || string(got) != "certificate") || c.want != "" && (failure == nil ||
				!strings.Contains(failure.Error(), c.want)) {
				t.Errorf("%q, %+v", got, failure)
			}
		})
	}
}

// A step that waits for a certificate ends when the controller is gone.
func TestNobodySigns(t *testing.T) {
	var got []byte
	b := startBench(t, certificateRole(&got), filepath.Join(t.TempDir(), "lock"), 100*time.Millisecond)
	b.setup(false)
	b.send(wire.Request{Apply: &wire.Apply{Roles: []string{"scripted"}}})
	go b.drain()
	select {
	case <-b.ended:
	case <-time.After(10 * time.Second):
		t.Fatal("the worker still waits")
	}
}
