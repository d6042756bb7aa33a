package imports

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/gauge"
	"github.com/pgrun/pgrun/internal/guard/override"
	"github.com/pgrun/pgrun/internal/hostcmd/importer"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/job"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/patroni/probe"
	"github.com/pgrun/pgrun/roles/internal/procedure"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

const (
	copyUnit = "pgrun-import"
	// The unit and the steps of a run each have a directory for the files of the helper command.
	copyDir = "/run/" + copyUnit
	stepDir = copyDir + "-step"
)

// direction is which way the rows of an operation go.
type direction bool

const (
	forward direction = false
	reverse direction = true
)

func (p *participant) newRequest(operation importer.Operation, way direction) importer.Request {
	section := runner.Section[*postgres.Role](p.View)
	r := importer.Request{
		Operation: operation, IsReverse: way == reverse, IsLeader: p.isLeader, LeftOut: p.plan.LeftOut,
		Excluded: p.plan.Excluded, Accepted: p.listAccepted(),
		ID: p.plan.ID, Source: p.plan.Source, Databases: p.plan.Databases, IsCopied: p.plan.IsCopied,
		HasRollback: p.plan.HasRollback && !p.plan.IsForced, Keyless: cmp.Or(p.run.given.keyless, p.plan.Keyless),
		Recopies: p.run.given.recopies, IgnoresSchema: p.ignores(ignoreSchema), IgnoresSource: p.ignores(ignoreSource),
		Bin: member.Server(p.View).Bin, Major: member.Major(p.View), IgnoresRights: p.ignores(ignoreRights),
		Local: importer.Source{Hosts: []string{"/var/run/postgresql"}, Ports: []string{strconv.Itoa(section.Port)},
			User: pgusers.Superuser, SSLMode: "disable"},
		Members:         importer.Source{User: importer.Forward, SSLMode: "prefer"},
		MembersPassword: probe.Password(p.imp.SuperuserPassword, "import "+p.plan.ID).Reveal(),
	}
	r.IgnoresChecksums, r.WasDrained = p.ignores(importer.IgnoreChecksums), !p.plan.IsForced
	r.Inventory = describeInventory(p.View)
	p.Hide(r.MembersPassword)
	for peer := range p.Each("postgres") {
		published, _ := rest.PublishedBy(peer)
		r.Members.Hosts = append(r.Members.Hosts, peer.Address.String())
		r.Members.Ports = append(r.Members.Ports, strconv.Itoa(published.PostgresPort))
	}
	if r.Source.User == pgusers.Superuser {
		r.SourcePassword = p.imp.SuperuserPassword.Reveal()
	}
	for _, role := range section.Roles {
		if role.Password.Reveal() != "" {
			r.HasPassword = append(r.HasPassword, role.Name)
		}
		if role.Name == r.Source.User {
			r.SourcePassword = role.Password.Reveal()
		}
	}
	return r
}

// runReadOnly runs an operation that changes nothing.
//
// Bounded: it reads catalogs only, and waits for no lock for more than a minute.
func (p *participant) runReadOnly(ctx context.Context, request importer.Request) (reply importer.Reply, err error) {
	input, err := json.Marshal(request)
	if err != nil {
		return reply, err
	}
	result, err := p.Query(ctx, modules.Command{Argv: program.ArgvNow(ctx, p, importer.InspectCommand()), Stdin: input,
		User: pgusers.Superuser, Deadline: time.Hour})
	if err != nil {
		return reply, err
	}
	err = json.Unmarshal(result.Stdout, &reply)
	return reply, err
}

// refuseObstacles shows a reply's warnings, and returns all its obstacles as one refusal.
func (p *participant) refuseObstacles(reply importer.Reply) error {
	for _, warning := range reply.Warnings {
		if !slices.Contains(p.run.warned, warning) {
			p.Warn("%s", warning)
			p.run.warned = append(p.run.warned, warning)
		}
	}
	var risks override.Risks
	var open []importer.Obstacle
	for _, o := range reply.Obstacles {
		if risk := runner.Refusing("%s", o.What).Next("%s", o.Fix); o.Ignore != "" {
			risks.Add(p.Observer, ignoring(o.Ignore), risk)
		} else if o.Accept != "" {
			risks.Refuse(p.Observer, "accept", strings.Split(o.Accept, ","), risk)
		}
		if o.Ignore == "" || !p.ignores(o.Ignore) {
			open = append(open, o)
		}
	}
	err := risks.Settle(p.Target)
	if slices.ContainsFunc(open, func(o importer.Obstacle) bool { return o.Ignore+o.Accept == "" }) {
		err = listObstacles(open)
	}
	if reply.Failure != "" {
		return errors.Join(err, errors.New(reply.Failure))
	}
	return err
}

// listObstacles numbers the fixes if there are several, and gives each obstacle the number of its own.
func listObstacles(all []importer.Obstacle) error {
	var lines, accepts []string
	var fixes []advice.Text
	isNumbered := slices.ContainsFunc(all, func(o importer.Obstacle) bool { return !o.Fix.Equal(all[0].Fix) })
	for _, o := range all {
		if !slices.ContainsFunc(fixes, o.Fix.Equal) {
			fixes = append(fixes, o.Fix)
		}
		if o.Accept != "" {
			accepts = append(accepts, o.Accept)
		}
		if isNumbered {
			o.What = fmt.Sprintf("(%d) %s", slices.IndexFunc(fixes, o.Fix.Equal)+1, o.What)
		}
		lines = append(lines, o.What)
	}
	refusal := runner.Refusing("%s", strings.Join(lines, "\n"))
	for i, fix := range fixes {
		if isNumbered {
			fix = advice.Format("(%d) %s", i+1, fix)
		}
		refusal = refusal.Advise(fix)
	}
	if len(accepts) > 0 {
		return refusal.Next("some of this can be accepted as it is, with -e accept=%s", strings.Join(accepts, ","))
	}
	return refusal
}

// announce is like refuseObstacles, and shows a check's notes as the plan.
func (p *participant) announce(reply importer.Reply) error {
	if err := p.refuseObstacles(reply); err != nil {
		return err
	}
	for _, note := range reply.Notes {
		p.Plan(0, "%s", note)
	}
	return nil
}

func writeRequest(ctx context.Context, h modules.Host, dir string, request importer.Request) error {
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	own := modules.Attributes{Owner: pgusers.Superuser, Group: pgusers.Superuser, Mode: 0o700}
	if err := h.MakeDir(ctx, dir, own); err != nil {
		return err
	}
	own.Mode = 0o600
	for _, file := range []modules.Content{ // the last operation's outcome must not count
		{Path: dir + importer.ReplyFile}, {Path: dir + importer.ProgressFile}, {Path: dir + importer.RequestFile, Data: text},
	} {
		file.Attributes = own
		if err := h.WriteFile(ctx, file); err != nil {
			return err
		}
	}
	return nil
}

func readResult[T importer.Reply | importer.Stall | gauge.Reading](ctx context.Context, r modules.Reader, file string,
) (T, error) {
	var value T
	text, err := r.ReadFile(ctx, file, 0)
	if err != nil {
		return value, err
	}
	err = json.Unmarshal(text, &value)
	return value, err
}

// execute runs an operation within a step.
//
// Gauge: the operation's own.
func (p *participant) execute(ctx context.Context, h modules.Host, request importer.Request) (importer.Reply, error) {
	request.MaxOutage, request.BlockedAt = p.MaxOutage.Max, p.run.blockedAt
	if err := writeRequest(ctx, h, stepDir, request); err != nil {
		return importer.Reply{}, err
	}
	read := func(ctx context.Context) (gauge.Reading, error) {
		reading, _ := readResult[gauge.Reading](ctx, h, stepDir+importer.ProgressFile) // there may be none yet
		reading.What = cmp.Or(reading.What, "import: "+string(request.Operation))
		return reading, nil
	}
	err := gauge.Watch(ctx, gauge.Standstill, read, func(ctx context.Context) error {
		_, err := h.Exec(ctx, modules.Command{Argv: program.ArgvNow(ctx, h, importer.WorkCommand(), stepDir),
			User: pgusers.Superuser, Deadline: gauge.Deadline})
		return err
	})
	if err != nil {
		return importer.Reply{}, err
	}
	return readResult[importer.Reply](ctx, h, stepDir+importer.ReplyFile)
}

// operate is like execute, and reports the outcome.
func (p *participant) operate(ctx context.Context, h modules.Host, operation importer.Operation, way direction) error {
	reply, err := p.execute(ctx, h, p.newRequest(operation, way))
	if err != nil {
		return err
	}
	if operation == importer.Drain {
		p.run.blockedAt = reply.BlockedAt
	}
	if operation == importer.Unsubscribe && way == reverse && reply.Failure != "" {
		return hintAtLostSource(p.reportOutcome(ctx, reply))
	}
	return p.reportOutcome(ctx, reply)
}

func hintAtLostSource(err error) error {
	if runner.IsRefused(err) {
		return err
	}
	return modules.Hint(err, "if the source is gone for good, add -e ignore=source")
}

// reportOutcome is like refuseObstacles, and reports an operation's notes.
func (p *participant) reportOutcome(ctx context.Context, reply importer.Reply) error {
	if reply.FailingDatabase != "" {
		reply.Failure += explainFailing(ctx, p.Observer, reply.FailingDatabase)
	}
	for _, note := range reply.Notes {
		p.Report(note, 0)
	}
	return p.refuseObstacles(reply)
}

// perform runs an operation as a step whose name is its label.
func (p *participant) perform(ctx context.Context, imperative string, operation importer.Operation, way direction,
) error {
	return p.performAs(ctx, imperative, procedure.ParseLabel(imperative), operation, way)
}

func (p *participant) performAs(
	ctx context.Context, name string, label modules.Label, operation importer.Operation, way direction,
) error {
	isOnSource := operation == importer.Unsubscribe && way == reverse || operation == importer.Unpublish && way == forward
	if isOnSource && p.ignores(ignoreSource) {
		p.Skip(ctx, name, "the source is ignored")
		return nil
	}
	return p.Ensure(ctx, procedure.Step(name, label, func(ctx context.Context, h modules.Host) error {
		return p.operate(ctx, h, operation, way)
	}))
}

// runCopy runs the operation Copy as a job. It first lets one end that an earlier run has started.
//
// Gauge: the job's.
func (p *participant) runCopy(ctx context.Context, request importer.Request) (reply importer.Reply, err error) {
	copying := job.Job{
		Unit: copyUnit, Name: "the copy is complete and verified", What: "the copy",
		Advice: advice.Format("the same command joins it; to stop it before a switchover, run `pgrun import-undo.yml`"),
		Command: append([]string{"systemd-run", "--no-block", "--quiet", "--collect", "--unit=" + copyUnit,
			"--description=pgrun imports databases", "--uid=" + pgusers.Superuser, "--gid=" + pgusers.Superuser,
			"--property=Type=oneshot"}, program.ArgvNow(ctx, p, importer.WorkCommand(), copyDir)...),
		Gauge: func(ctx context.Context, r modules.Reader) (gauge.Reading, error) {
			return readResult[gauge.Reading](ctx, r, copyDir+importer.ProgressFile)
		},
		HasIdleIO: true,
		Outcome: func(ctx context.Context, r modules.Reader, end job.End) (err error) {
			if reply, err = readResult[importer.Reply](ctx, r, copyDir+importer.ReplyFile); err != nil {
				return fmt.Errorf("the copy has ended without a result: %s", strings.Join(end.Log, "; "))
			}
			return nil
		},
	}
	isRunning, err := copying.IsRunning(ctx, p)
	if err != nil {
		return reply, err
	}
	if isRunning {
		if err := copying.Follow(ctx, p.Target); err != nil {
			return reply, err
		}
	}
	// An earlier job's warnings would be lost, since its work is not repeated.
	earlier, _ := readResult[importer.Reply](ctx, p, copyDir+importer.ReplyFile)
	start := modules.Change{Summary: "rows are missing", Waits: !p.run.hasWork, Label: modules.VerbStart.Of("the copy"),
		Apply: func(ctx context.Context, h modules.Host) error {
			if err := writeRequest(ctx, h, copyDir, request); err != nil {
				return err
			}
			return copying.Start(ctx, h)
		}}
	if start.Waits {
		start.Summary, start.Label = "it only verifies", modules.VerbWait.Of("for the verification to start")
	}
	if err := p.Ensure(ctx, modules.Always("start the copy", start)); err != nil {
		return reply, err
	}
	if err := copying.Follow(ctx, p.Target); err != nil {
		return reply, err
	}
	if !request.IsCopied && earlier.ID == request.ID {
		reply.Warnings = append(earlier.Warnings, reply.Warnings...)
	}
	return reply, p.reportOutcome(ctx, reply)
}
