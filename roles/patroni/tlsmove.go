package patroni

// This file has Patroni's step of a move to TLS, which package pki describes.

import (
	"context"
	"fmt"

	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/maintenance"
	"github.com/pgrun/pgrun/roles/internal/member/patronikit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/runner"
)

// staysPlain reports whether this member goes on without TLS until the action plaintext.EnableAction.
func staysPlain(ctx context.Context, o *runner.Observer) bool {
	switch readInstalled(ctx, o).Etcd.Protocol {
	case "":
		return pki.IsMoving(ctx, o, o.View)
	case "http":
		return runner.Section[*pki.Role](o.View).Between()
	}
	return false
}

func (r *run) enableTLSAction(work maintenance.Work) runner.Action {
	return runner.Action{
		Name: plaintext.EnableAction, Wanted: pki.WantsMove, OneByOne: true, Gate: work.Healthy, Settle: member.Settle,
		Do: r.enableTLS,
		Due: func(ctx context.Context, o *runner.Observer) (string, error) {
			if !pki.MayAdvance(ctx, o) || !staysPlain(ctx, o) || !pki.AllServeTLS(ctx, o, "etcd") {
				return "", nil
			}
			return "Patroni does not use TLS yet", nil
		},
		Rank: member.RankLeaderLast,
	}
}

// enableTLS gives Patroni its configuration with TLS. Patroni reads its settings for etcd only when it starts. The
// restart is one step with the change of the file, so that no later run takes the file for what Patroni uses.
//
// Bounded: Patroni starts without the database.
func (r *run) enableTLS(ctx context.Context, t *runner.Target) error {
	r.verifies, r.identity, r.staysPlain = readInstalled(ctx, t).Verifies(), r.watchdogSpec().Identity(ctx, t), false
	content, err := r.buildConfig(ctx, t)
	if err != nil {
		return err
	}
	const name = "Patroni, without PostgreSQL"
	t.Plan(0, "Patroni restarts to use TLS; PostgreSQL keeps running")
	restart := func(ctx context.Context, reader modules.Reader) (*modules.Change, error) {
		change, err := conf.Step(content).Check(ctx, reader)
		if err != nil || change == nil {
			return nil, err
		}
		write := change.Apply
		change.Label = modules.VerbRestart.Of(name).Because("to use TLS")
		change.Apply = func(ctx context.Context, h modules.Host) error {
			if err := write(ctx, h); err != nil {
				return err
			}
			return patronikit.KillPatroni(ctx, h)
		}
		return change, nil
	}
	return t.Ensure(ctx, modules.Func{Name: "restart " + name, Find: restart},
		modules.Until{Name: "Patroni uses TLS", Deadline: member.Settle,
			Met: func(ctx context.Context, reader modules.Reader) (string, error) {
				return r.explainPlainMember(ctx, reader, t.View)
			}})
}

// explainPlainMember returns "" once this member has told the others that it responds over TLS.
func (r *Role) explainPlainMember(ctx context.Context, reader modules.Reader, v *runner.View) (string, error) {
	keys, err := r.asMember().Keys(ctx, reader.Get, v)
	if err != nil {
		return "", err
	}
	if wanted := rest.Of(v.Host).Address.URL("/patroni"); keys[v.Host.Name].API != wanted {
		return fmt.Sprintf("Patroni has not registered %s yet", wanted), nil
	}
	missing, _, err := member.Missing(ctx, reader, v)
	return missing, err
}
