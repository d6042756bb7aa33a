package command

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/command/internal/archive"
	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
	"github.com/pgrun/pgrun/runner/report"
)

// runAgain is how old a run may get while nothing changes. Runs renew certificates and mend drift.
const runAgain = time.Hour

// settleFor is how long runs are repeated after one that took up or changed something. Instances run in any order:
// a replica's restart is due only once the leader has written the setting, and the leader's only after that.
const settleFor = 5 * time.Minute

// instance is the machine that configures itself.
type instance struct {
	*program
	folder  archive.Folder
	updates string
	record  string // a file in /run with the digest of the last run that succeeded
	log     report.Reporter

	name    string // in the inventory, once it is known
	noted   string
	stale   error  // why the inventory in S3 is not taken up
	failure string // the first of the run
	changed bool   // the run has changed something
}

// sight is the inventory at one moment.
type sight struct {
	inventory *inventory.Inventory
	problems  *config.Problems
	digest    string
	missing   string // why no run may begin yet
}

// note tells of progress, and does not repeat itself.
func (i *instance) note(what string) {
	if what != i.noted {
		fmt.Fprintln(i.stdout, what)
		i.log.Event(runner.Event{Event: runner.EventNote, Host: i.name, Why: what})
	}
	i.noted = what
}

// whoAmI returns a session with the instance's role.
func whoAmI(ctx context.Context) (*aws.Session, aws.Identity, error) {
	session, err := aws.Open(ctx, aws.Options{})
	if err != nil {
		return nil, aws.Identity{}, err
	}
	me, err := session.Identity(ctx)
	return session, me, err
}

// update takes the inventory from S3. The object may be missing until there is a change.
func (i *instance) update(ctx context.Context, judge func(*archive.Archive) error) error {
	if i.updates == "" {
		return nil
	}
	object, err := aws.ParseObject(i.updates)
	if err != nil {
		return usagef("--updates: %v", err)
	}
	session, me, err := whoAmI(ctx)
	if err != nil {
		return err
	}
	packed, err := session.Get(ctx, object, me.Region)
	if aws.Code(err) == "NoSuchKey" {
		return nil
	}
	if err == nil {
		err = i.folder.Offer(packed, judge)
	}
	if err != nil {
		return fmt.Errorf("the inventory at %s is not taken up: %w", object, err)
	}
	return nil
}

// judge refuses an archive with which no run could begin now.
func (i *instance) judge(ctx context.Context, a *archive.Archive) error {
	seen, err := i.load(ctx, a)
	if err != nil {
		return err
	}
	if seen.missing != "" {
		return errors.New(seen.missing)
	}
	_, err = control.Prepare(ctx, i.site(seen, convergePatience))
	return err
}

func (i *instance) look(ctx context.Context) (sight, error) {
	a, err := i.folder.Open()
	if errors.Is(err, fs.ErrNotExist) && i.updates != "" {
		return sight{missing: "there is no inventory at " + i.updates}, nil
	}
	if err != nil {
		return sight{}, fmt.Errorf("unpack the inventory in %s: %w", i.folder, err)
	}
	return i.load(ctx, a)
}

// load reads an archive that is unpacked in the folder.
func (i *instance) load(ctx context.Context, a *archive.Archive) (sight, error) {
	o := inventory.Options{Local: true}
	for _, source := range a.Sources {
		o.Paths = append(o.Paths, filepath.Join(string(i.folder), source))
	}
	if a.Playbook != "" {
		o.Playbook = filepath.Join(string(i.folder), a.Playbook)
	}
	seen := sight{problems: &config.Problems{}}
	seen.inventory = inventory.LoadWith(ctx, o, seen.problems)
	if err := seen.problems.Err(); err != nil {
		return sight{}, err
	}
	var err error
	if seen.digest, err = digest(a, seen.inventory); err != nil {
		return sight{}, err
	}
	if !seen.inventory.Dynamic() {
		return seen, nil // its address tells which host this is
	}
	_, me, err := whoAmI(ctx)
	if err != nil {
		return sight{}, err
	}
	seen.missing = i.identify(seen, me)
	return seen, nil
}

// identify finds this instance in the inventory, and says who is not listed yet.
func (i *instance) identify(seen sight, me aws.Identity) (missing string) {
	inv := seen.inventory
	at := slices.IndexFunc(inv.Hosts, func(h *inventory.Host) bool {
		return h.Instance != nil && h.Instance.ID == me.Instance
	})
	if at < 0 {
		return fmt.Sprintf("EC2 does not list this instance (%s in %s): its tags and region must fit the inventory%s",
			me.Instance, me.Region, warningsOf(seen.problems))
	}
	section := func(h *inventory.Host) *cluster.Role {
		role := cluster.New().(*cluster.Role)
		config.Decode(inv.Files, h.Section(cluster.Name), role, cluster.Name, &config.Problems{}) // the run reports them
		return role
	}
	own, sizes := section(inv.Hosts[at]), cluster.Counts{}
	i.name = inv.Hosts[at].Name
	for _, h := range inv.Hosts {
		if section(h).Name == own.Name {
			for _, group := range h.Groups {
				sizes[group]++
			}
		}
	}
	if missing = own.Expected.Missing(func(group string) int { return sizes[group] }); missing == "" {
		return ""
	}
	return missing + " (cluster.expected)" + warningsOf(seen.problems)
}

// warningsOf returns what may explain why an instance is missing.
func warningsOf(problems *config.Problems) string {
	var text strings.Builder
	for _, warning := range problems.Warnings() {
		text.WriteString("; " + warning.Message)
	}
	return text.String()
}

// digest covers all that a run follows from, but for the secrets.
func digest(a *archive.Archive, inv *inventory.Inventory) (string, error) {
	packed, err := a.Pack()
	if err != nil {
		return "", err
	}
	var hosts []string
	for _, h := range inv.Hosts {
		if h.Instance != nil {
			address, groups := inv.ClusterAddress(h, &config.Problems{}), slices.Sorted(slices.Values(h.Groups))
			hosts = append(hosts, fmt.Sprintln(h.Name, address, groups, h.Instance.ID, h.Instance.Former))
		}
	}
	slices.Sort(hosts)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(packed, hosts))), nil
}

func (i *instance) due(seen sight) bool {
	info, err := os.Stat(i.record)
	if err != nil {
		return true
	}
	return !i.tookUp(seen) || time.Since(info.ModTime()).Abs() > runAgain || i.settles()
}

// tookUp reports whether the last run succeeded, with this inventory.
func (i *instance) tookUp(seen sight) bool {
	last, _ := os.ReadFile(i.record) // what cannot be read differs
	return string(last) == seen.digest
}

// mark writes a file in /run. Its time counts too.
func mark(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o600)
}

// markChanged ends the name of a file beside the record: a run took up or changed something.
const markChanged = ".changed"

func (i *instance) settles() bool {
	info, err := os.Stat(i.record + markChanged)
	if err != nil {
		return false
	}
	return time.Since(info.ModTime()).Abs() < settleFor
}

// rerun is a run of the timer.
func (i *instance) rerun(ctx context.Context, seen sight) error {
	news := !i.tookUp(seen)
	err := i.run(ctx, seen, convergePatience)
	if news || i.changed {
		return errors.Join(err, mark(i.record+markChanged, ""))
	}
	return err
}

// site returns the options of site.yml --local.
func (i *instance) site(seen sight, patience time.Duration) control.Options {
	o := control.Options{
		Self: i.self, Registry: i.registry, Problems: seen.problems, Inventory: seen.inventory,
		Playbook: playbooks.Load(siteBook, seen.inventory.Files, seen.problems),
		Local:    true, As: i.name, Patience: patience, Unattended: seen.inventory.Dynamic(),
	}
	seen.inventory.Files.CheckTrust(config.NewTrust(), func(string) bool { return false }, seen.problems)
	return o
}

// run is site.yml --local.
func (i *instance) run(ctx context.Context, seen sight, patience time.Duration) error {
	_ = os.Remove(i.record) // there may be none
	o := i.site(seen, patience)
	plan, err := control.Prepare(ctx, o)
	i.warn(seen.problems)
	if err != nil {
		return err
	}
	shown := report.Multi(report.Plain(i.stdout, report.Options{}), runLog{i})
	if err := i.carryOut(ctx, o, plan, shown, nil); err != nil {
		return err
	}
	return mark(i.record, seen.digest)
}

// runLog passes a run's events to the log, which stays open for the outcome.
type runLog struct{ *instance }

func (l runLog) Event(e runner.Event) {
	if e.Failure != nil && l.failure == "" {
		l.failure = strings.TrimPrefix(fmt.Sprintf("%s %s: %s", e.Role, e.Step, e.Failure.Error), " : ")
	}
	l.changed = l.changed || e.State == runner.Changed
	l.log.Event(e)
}

func (runLog) Close() error { return nil }

// cause says why an attempt has failed. A run's error is only its exit code.
func (i *instance) cause(err error) string {
	if _, ran := errors.AsType[exitCode](err); ran && i.failure != "" {
		err = errors.Join(i.stale, errors.New(i.failure))
	}
	return err.Error()
}
