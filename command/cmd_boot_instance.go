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
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/osfile"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/playbooks"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/runner"
	"github.com/pgrun/pgrun/runner/control"
)

// rerunInterval is the longest time between runs when nothing changes. Runs renew certificates and correct drift.
const rerunInterval = time.Hour

// settleDuration is how long site.yml keeps being rerun after a run applied a new inventory or changed something. A
// restart needs several runs, because instances run in any order: a replica can restart only after the leader has
// written the setting, and the leader can restart only after the replicas have restarted.
const settleDuration = 5 * time.Minute

// instance is the machine that configures itself.
type instance struct {
	*program
	dir     archive.Folder
	updates string
	record  string // path of a file in /run with the digest of the last successful run
	log     report.Reporter

	name     string // inventory name, once known
	lastNote string
	stale    error  // why the inventory in S3 was not applied
	failure  string // first failure of the run
	changed  bool   // whether the run changed something
}

// snapshot is the inventory at one point in time.
type snapshot struct {
	inventory *inventory.Inventory
	problems  *config.Problems
	digest    string
	missing   string // why a run cannot start yet
}

// logProgress prints and logs a progress message, unless it repeats the previous one.
func (i *instance) logProgress(what string) {
	if what != i.lastNote {
		fmt.Fprintln(i.stdout, what)
		i.log.Event(runner.Event{Event: runner.EventNote, Host: i.name, Why: what})
	}
	i.lastNote = what
}

// openInstanceSession returns an AWS session with the instance's IAM role, and the instance's identity.
func openInstanceSession(ctx context.Context) (*aws.Session, aws.Identity, error) {
	session, err := aws.Open(ctx, aws.Options{})
	if err != nil {
		return nil, aws.Identity{}, err
	}
	me, err := session.Identity(ctx)
	return session, me, err
}

// fetchUpdate downloads the inventory from S3. A missing object is not an error, because no update may have been
// uploaded yet.
func (i *instance) fetchUpdate(ctx context.Context, validate func(*archive.Archive) error) error {
	if i.updates == "" {
		return nil
	}
	object, err := aws.ParseObject(i.updates)
	if err != nil {
		return usagef("--updates: %v", err)
	}
	session, me, err := openInstanceSession(ctx)
	if err != nil {
		return err
	}
	packed, err := session.Get(ctx, object, me.Region)
	if aws.Code(err) == "NoSuchKey" {
		return nil
	}
	if err == nil {
		err = i.dir.Offer(packed, func(offered *archive.Archive) error {
			if offered.Changed == 0 {
				i.logProgress("warning: the inventory at " + i.updates + " has no dates, and may undo newer changes: " +
					"pack it with pgrun 0.7.0 or later")
			}
			return validate(offered)
		})
	}
	if err != nil {
		return fmt.Errorf("the inventory at %s was not applied: %w", object, err)
	}
	return nil
}

// fetchUpdateAtBoot keeps the inventory of the user data if that in S3 is older. The timer reports it afterwards.
func (i *instance) fetchUpdateAtBoot(ctx context.Context) error {
	err := i.fetchUpdate(ctx, func(*archive.Archive) error { return nil })
	if errors.Is(err, archive.ErrOlder) {
		i.logProgress("warning: " + err.Error())
		return nil
	}
	return err
}

// validateArchive returns an error if site.yml could not start now with the archive's inventory.
func (i *instance) validateArchive(ctx context.Context, a *archive.Archive) error {
	snap, err := i.loadSnapshot(ctx, a)
	if err != nil {
		return err
	}
	if snap.missing != "" {
		return errors.New(snap.missing)
	}
	_, err = control.Prepare(ctx, i.siteOptions(snap, convergeTimeout))
	return err
}

func (i *instance) takeSnapshot(ctx context.Context) (snapshot, error) {
	a, err := i.dir.Open()
	if errors.Is(err, fs.ErrNotExist) && i.updates != "" {
		return snapshot{missing: "there is no inventory at " + i.updates}, nil
	}
	if err != nil {
		return snapshot{}, fmt.Errorf("cannot unpack the inventory in %s: %w", i.dir, err)
	}
	return i.loadSnapshot(ctx, a)
}

// loadSnapshot loads the inventory of an archive that is already unpacked in i.dir.
func (i *instance) loadSnapshot(ctx context.Context, a *archive.Archive) (snapshot, error) {
	o := inventory.Options{Local: true}
	for _, source := range a.Sources {
		o.Paths = append(o.Paths, filepath.Join(string(i.dir), source))
	}
	if a.Playbook != "" {
		o.Playbook = filepath.Join(string(i.dir), a.Playbook)
	}
	snap := snapshot{problems: &config.Problems{}}
	snap.inventory = inventory.LoadWith(ctx, o, snap.problems)
	if err := snap.problems.Err(); err != nil {
		return snapshot{}, err
	}
	var err error
	if snap.digest, err = inputDigest(a, snap.inventory); err != nil {
		return snapshot{}, err
	}
	if !snap.inventory.Dynamic() {
		return snap, nil // the host is identified by its address
	}
	_, me, err := openInstanceSession(ctx)
	if err != nil {
		return snapshot{}, err
	}
	snap.missing = i.findSelf(snap, me)
	return snap, nil
}

// findSelf sets i.name to this instance's host name in the inventory. If EC2 does not yet list all instances of the
// cluster, findSelf returns a message that says what is missing.
func (i *instance) findSelf(snap snapshot, me aws.Identity) (missing string) {
	inv := snap.inventory
	at := slices.IndexFunc(inv.Hosts, func(h *inventory.Host) bool {
		return h.Instance != nil && h.Instance.ID == me.Instance
	})
	if at < 0 {
		return fmt.Sprintf("EC2 does not list this instance (%s in %s): its tags and region must match the inventory%s",
			me.Instance, me.Region, warningsOf(snap.problems))
	}
	section := func(h *inventory.Host) *cluster.Role {
		role := cluster.New().(*cluster.Role)
		// the run reports these problems
		config.Decode(inv.Files, h.Section(cluster.Name), role, cluster.Name, &config.Problems{})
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
	return missing + " (cluster.expected)" + warningsOf(snap.problems)
}

// warningsOf formats the inventory's warnings, for appending to a message about a missing instance.
func warningsOf(problems *config.Problems) string {
	return lists.Join(problems.Warnings(), "", func(warning config.Problem) string { return "; " + warning.Message })
}

// inputDigest hashes all inputs of a run except the secrets.
func inputDigest(a *archive.Archive, inv *inventory.Inventory) (string, error) {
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

func (i *instance) isRunDue(snap snapshot) bool {
	info, err := os.Stat(i.record)
	if err != nil {
		return true
	}
	return !i.isApplied(snap) || time.Since(info.ModTime()).Abs() > rerunInterval || i.isSettling()
}

// isApplied reports whether the last run succeeded with this inventory.
func (i *instance) isApplied(snap snapshot) bool {
	return osfile.Text(i.record) == snap.digest // an unreadable file counts as different
}

// writeMarker writes a marker file in /run. Callers use its modification time as well as its content.
func writeMarker(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, []byte(text), 0o600)
}

// markChanged is appended to instance.record to form the path of a marker file. The marker is written when a run
// applies a new inventory or changes something.
const markChanged = ".changed"

func (i *instance) isSettling() bool {
	info, err := os.Stat(i.record + markChanged)
	if err != nil {
		return false
	}
	return time.Since(info.ModTime()).Abs() < settleDuration
}

// runFromTimer runs site.yml for the converge timer.
func (i *instance) runFromTimer(ctx context.Context, snap snapshot) error {
	news := !i.isApplied(snap)
	err := i.runSite(ctx, snap, convergeTimeout)
	if news || i.changed {
		return errors.Join(err, writeMarker(i.record+markChanged, ""))
	}
	return err
}

// siteOptions returns the options for site.yml --local.
func (i *instance) siteOptions(snap snapshot, timeout time.Duration) control.Options {
	o := control.Options{
		Self: i.self, Registry: i.registry, Problems: snap.problems, Inventory: snap.inventory,
		Playbook: playbooks.Load(sitePlaybook, snap.inventory.Files, snap.problems),
		Local:    true, As: i.name, Patience: timeout, Unattended: snap.inventory.Dynamic(),
	}
	snap.inventory.Files.CheckTrust(config.NewTrust(), func(string) bool { return false }, snap.problems)
	return o
}

// runSite runs site.yml --local.
func (i *instance) runSite(ctx context.Context, snap snapshot, timeout time.Duration) error {
	_ = os.Remove(i.record) // the file may not exist
	o := i.siteOptions(snap, timeout)
	plan, err := control.Prepare(ctx, o)
	printWarnings(i.stderr, snap.problems)
	if err != nil {
		return err
	}
	shown := report.Multi(report.Plain(i.stdout, report.Options{}), runLog{i})
	if err := i.executePlan(ctx, plan, shown); err != nil {
		return err
	}
	return writeMarker(i.record, snap.digest)
}

// runLog forwards a run's events to the log, and leaves the log open so that the outcome can be appended.
type runLog struct{ *instance }

func (l runLog) Event(e runner.Event) {
	if e.Failure != nil && l.failure == "" {
		l.failure = strings.TrimPrefix(fmt.Sprintf("%s %s: %s", e.Role, e.Step, e.Failure.Error()), " : ")
	}
	if e.Step == platform.StepDiagnosis && e.State == runner.Failed && l.failure == "" {
		l.failure = e.Why
	}
	l.changed = l.changed || e.State == runner.Changed
	l.log.Event(e)
}

func (runLog) Close() error { return nil }

// failureReason explains why an attempt failed. The error of a failed playbook run is only an exit code, so in that
// case failureReason returns the first failure that the run recorded.
func (i *instance) failureReason(err error) string {
	if _, ran := errors.AsType[exitCode](err); ran && i.failure != "" {
		err = errors.Join(i.stale, errors.New(i.failure))
	}
	return err.Error()
}
