package pgbouncer

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/pooling"
	"github.com/pgrun/pgrun/runner"
)

// readFormerPassword returns the password that the pooler uses if the inventory has another one, and otherwise "".
func (r *Role) readFormerPassword(ctx context.Context, t *runner.Target) (string, error) {
	text, err := t.ReadFile(ctx, usersPath, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(text)) {
		if quoted, ok := strings.CutPrefix(line, `"`+Name+`" "`); ok && line != r.authUserLine() {
			former := strings.ReplaceAll(strings.TrimSuffix(quoted, "\"\n"), `""`, `"`)
			t.Hide(former)
			return former, nil
		}
	}
	return "", nil
}

// refusePassword refuses a password change while hosts that also need it are left out: new clients would be rejected
// until those hosts have it. If the leader has it already, the change is a repair.
//
// Bounded: one login.
func (r *Role) refusePassword(ctx context.Context, t *runner.Target) error {
	if len(pooling.LeftOut(t.Observer)) == 0 {
		return nil
	}
	former, err := r.readFormerPassword(ctx, t)
	if err != nil || former == "" {
		return err
	}
	isAccepted := false
	try := modules.Change{
		Label:   modules.VerbWait.Of("for a test login with pgbouncer.password"),
		Summary: "the leader is queried", Waits: true,
	}
	try.Apply = func(ctx context.Context, h modules.Host) error {
		isAccepted = canLogIn(ctx, h, t.View, r.Password.Reveal())
		return ctx.Err()
	}
	if err := t.Ensure(ctx, modules.Always("the leader's pgbouncer.password", try)); err != nil || isAccepted {
		return err
	}
	return refuseNewPassword(t.Observer)
}

// awaitPassword holds a new password back until the leader has it. The leader applies at the same time, and may fail.
//
// Bounded: the leader runs one ALTER ROLE.
func (r *Role) awaitPassword(ctx context.Context, t *runner.Target) error {
	if !pooling.IsOnBalancer(t.View) {
		return nil
	}
	former, err := r.readFormerPassword(ctx, t)
	if err != nil || former == "" {
		return err
	}
	wait := modules.Change{
		Label:   modules.VerbWait.Of("until the leader accepts the new pgbouncer.password"),
		Summary: "it has changed", Waits: true, Deadline: t.Patience + time.Minute,
	}
	wait.Apply = func(ctx context.Context, h modules.Host) error {
		for end := time.Now().Add(t.Patience); ; {
			isFormerAccepted := canLogIn(ctx, h, t.View, former)
			switch {
			case canLogIn(ctx, h, t.View, r.Password.Reveal()):
				return nil
			case !isFormerAccepted && len(pooling.LeftOut(t.Observer)) == 0:
				return nil // there is no leader, or no HAProxy: this run is to repair that
			case time.Now().After(end), t.AllLeft(t.Group("postgres")):
				return refuseNewPassword(t.Observer)
			}
			if err := modules.Pause(ctx, min(time.Second, t.Patience)); err != nil {
				return err
			}
		}
	}
	return t.Ensure(ctx, modules.Always("the leader has pgbouncer.password", wait))
}

func canLogIn(ctx context.Context, h modules.Host, v *runner.View, password string) bool {
	_, err := queryDigest(ctx, h, v, password)
	return err == nil
}

func refuseNewPassword(o *runner.Observer) error {
	obstacle := "the leader does not have it yet"
	if left := pooling.LeftOut(o); len(left) > 0 {
		obstacle = o.ExplainLeftOut(left...)
	}
	return runner.Refusing("pgbouncer.password differs from the one that PgBouncer on %s uses", o.Host.Name).
		Because("%s. New clients would be rejected until all hosts have the new password", obstacle).
		Next("run site.yml without --limit and --tags, when all hosts can be reached").
		Next("or set the former password until then")
}
