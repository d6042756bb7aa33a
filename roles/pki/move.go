package pki

// A running cluster moves to TLS between its members in these steps of site.yml. Clients are served and a failover
// works after each, and each host finds from its own files how far it has come.
//
//  1. Every host gets its certificates and a record of the move. While that exists, pgrun and HAProxy accept both
//     transports from the members.
//  2. The members of etcd restart, and serve both on their client port.
//  3. Each Patroni restarts, without PostgreSQL, and uses TLS for etcd and for its REST API.
//  4. The members of etcd restart again, and accept only TLS from clients and from each other.
//  5. The hosts delete the record.

import (
	"context"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/guard/foreign"
	"github.com/pgrun/pgrun/internal/guard/groups"
	"github.com/pgrun/pgrun/internal/guard/plaintext"
	"github.com/pgrun/pgrun/internal/host/checkmode"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

func (f Folder) moveRecord() string { return plaintext.ForMembers(string(f)).While }

func (f Folder) memberTLS() modules.TLS {
	files := f.TLS(pgrunPurpose)
	files.Plain = plaintext.ForMembers(string(f))
	return files
}

// WantsMove is the Wanted of the move's actions.
func WantsMove(v *runner.View) bool {
	r := runner.Section[*Role](v)
	return r.Between() && groups.RunsService(v.Host)
}

// IsMoving reports whether this host must expect members that have no TLS yet, although the inventory asks for it.
func IsMoving(ctx context.Context, r modules.Reader, v *runner.View) bool {
	if !runner.Section[*Role](v).Between() {
		return false
	}
	// Tags may have left out the step that writes the record.
	dir := FolderOf(v)
	return exists(ctx, r, dir.moveRecord()) ||
		!exists(ctx, r, dir.Certificate(pgrunPurpose)) && foreign.ReadTransport(ctx, r, v.Host).HasPlain()
}

// MayAdvance reports whether a move is under way, and this run has prepared all who would notice its next step.
func MayAdvance(ctx context.Context, o *runner.Observer) bool {
	lacksPartner := o.Partner().Name != "" && o.PartnerSide.Partner == "" && o.PartnerSide.Primary == ""
	return !o.Tagged && !o.Local && !o.NoRestart && !lacksPartner && len(o.Unreached(o.Peers())) == 0 &&
		IsMoving(ctx, o, o.View)
}

// AllServeTLS reports whether every member's etcd or Patroni responds over TLS. In check mode the former steps have
// not been taken, so it is assumed.
func AllServeTLS(ctx context.Context, o *runner.Observer, role string) bool {
	if _, isCheck := checkmode.Now(o.Reader); isCheck {
		return true
	}
	all := listListeners(o.Peers(), role)
	return len(listSecure(ctx, o, all, FolderOf(o.View).TLS(pgrunPurpose))) == len(all)
}

// beginMove writes the record. Only a host without a certificate does, so no response can start a second move.
func (r *Role) beginMove(ctx context.Context, t *runner.Target) error {
	dir := FolderOf(t.View)
	if !r.Between() || exists(ctx, t, dir.Certificate(pgrunPurpose)) || !hasPlainMembers(ctx, t, t.View) {
		return nil
	}
	return t.Ensure(ctx, modules.Directory{Path: string(dir), Attributes: modules.Root(0o755)},
		modules.File{Path: dir.moveRecord(), Attributes: modules.Root(0o644),
			Content: "Written by pgrun: the members are moving to TLS. site.yml finishes that, and deletes this file.\n"})
}

// hasPlainMembers asks the members only if this host's own files do not tell.
func hasPlainMembers(ctx context.Context, r modules.Reader, v *runner.View) bool {
	if transport := foreign.ReadTransport(ctx, r, v.Host); transport != foreign.NoTransport {
		return transport.HasPlain()
	}
	return isEtcdOpen(ctx, r, v)
}

func finishAction() runner.Action {
	wanted := func(v *runner.View) bool { return WantsMove(v) || keepsPartnerRecord(v) }
	return runner.Action{Name: plaintext.FinishAction, Wanted: wanted, OneByOne: true, Due: finishDue, Do: finishMove}
}

func finishDue(ctx context.Context, o *runner.Observer) (string, error) {
	if hasMoved(ctx, o) {
		return "all members use TLS", nil
	}
	if !keepsPartnerRecord(o.View) {
		return "", nil
	}
	if change, err := partnerRecordStep(o.View).Check(ctx, o); err != nil || change == nil {
		return "", err
	}
	return "the members of " + o.Partner().Name + " use TLS", nil
}

func hasMoved(ctx context.Context, o *runner.Observer) bool {
	if !MayAdvance(ctx, o) || !AllServeTLS(ctx, o, "etcd") || !AllServeTLS(ctx, o, "patroni") {
		return false
	}
	_, isCheck := checkmode.Now(o.Reader)
	return isCheck || !isEtcdOpen(ctx, o, o.View)
}

func finishMove(ctx context.Context, t *runner.Target) error {
	var steps []modules.Module
	if hasMoved(ctx, t.Observer) {
		steps = append(steps, modules.File{Path: FolderOf(t.View).moveRecord(), Absent: true})
	}
	if keepsPartnerRecord(t.View) {
		steps = append(steps, partnerRecordStep(t.View))
	}
	return t.Ensure(ctx, steps...)
}

func findUnfinishedMove(ctx context.Context, o *runner.Observer) []runner.Finding {
	if !exists(ctx, o, FolderOf(o.View).moveRecord()) {
		return nil
	}
	f := runner.Finding{Code: fault.MembersWithoutTLS, Layer: runner.LayerOther, Kind: runner.FaultCause}
	return []runner.Finding{f.Cure("the move to TLS between the members is unfinished, so etcd may still be open",
		advice.Say("when all hosts can be reached, ").Run("site.yml").
			Say(" without --limit, tags, --local and --no-restart"))}
}
